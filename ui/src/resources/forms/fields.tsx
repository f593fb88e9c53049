// Form fields that each edit one path of an object. Whatever no field names stays as it is.

import { Button, NativeSelect, TextInput } from '@mantine/core';
import { type ReactNode, createContext, useContext, useId, useRef, useState } from 'react';
import { SUGGESTIONS_MAX } from '../limits';
import type { FieldIssue, ObjectSchema } from '../schema';
import { type Path, formatPath, getIn, listAt, startsWith, textAt } from '../value';

export interface FormState {
  value: unknown;
  schema: ObjectSchema;
  issues: FieldIssue[];
  set(path: Path, next: unknown): void;
}

export const FormContext = createContext<FormState | undefined>(undefined);

export function useForm(): FormState {
  const form = useContext(FormContext);
  if (!form) throw new Error('outside of FormContext');
  return form;
}

interface FieldProps {
  path: Path;
  label: string;
  help?: string;
  placeholder?: string;
}

function useInputProps({ path, label, help, placeholder }: FieldProps) {
  const error = useForm().issues.find((issue) => startsWith(issue.path, path))?.message;
  const inputWrapperOrder: ('label' | 'input' | 'description' | 'error')[] = [
    'label',
    'input',
    'description',
    'error',
  ];
  const name = formatPath(path);
  return { label, description: help, placeholder, error, inputWrapperOrder, name };
}

export function TextField({
  options = [],
  isNumber = false,
  isFixed = false,
  clears,
  ...field
}: FieldProps & {
  options?: string[];
  isNumber?: boolean;
  isFixed?: boolean;
  /** What to remove when the field is emptied; by default the field alone. */
  clears?: Path;
}) {
  const { value, set } = useForm();
  const id = useId();
  return (
    <div>
      <TextInput
        {...useInputProps(field)}
        value={textAt(value, field.path)}
        list={options.length > 0 ? id : undefined}
        inputMode={isNumber ? 'numeric' : undefined}
        disabled={isFixed}
        autoComplete="off"
        autoCapitalize="none"
        spellCheck={false}
        onChange={({ currentTarget: { value: text } }) => {
          if (text === '') set(clears ?? field.path, undefined);
          else set(field.path, isNumber && /^\d{1,15}$/.test(text) ? Number(text) : text);
        }}
      />
      <datalist id={id}>
        {options.map((option) => (
          <option key={option} value={option} />
        ))}
      </datalist>
    </div>
  );
}

/** One of the values that the schema lists. `placeholder` names the choice of no value. */
export function SelectField(field: FieldProps) {
  const { value, schema, set } = useForm();
  const { placeholder, ...props } = useInputProps(field);
  const chosen = textAt(value, field.path);
  const names = [...(placeholder ? [''] : []), ...schema.valuesAt(field.path).map((it) => it.name)];
  return (
    <NativeSelect
      {...props}
      value={chosen}
      data={[...new Set([...names, chosen])].map((name) => ({
        value: name,
        label: name || (placeholder ?? 'Choose'),
      }))}
      onChange={(event) => set(field.path, event.currentTarget.value || undefined)}
    />
  );
}

function splitWords(text: string): string[] {
  return text.split(/[\s,]+/).filter((word) => word !== '');
}

interface SelectorProps {
  /**
   * For a list that matches everything if it is left out. Emptying it keeps it, and offers a button
   * with this label.
   */
  matchAll?: string;
}

function isEmptied(value: unknown, path: Path): boolean {
  const list = getIn(value, path);
  return Array.isArray(list) && list.length === 0;
}

function MatchAll({ path, label, as }: { path: Path; label?: string; as?: unknown }) {
  const { value, set } = useForm();
  if (!label || !isEmptied(value, path)) return null;
  return (
    <div>
      <Button variant="default" size="compact-xs" onClick={() => set(path, as)}>
        {label}
      </Button>
    </div>
  );
}

/** A list of words, separated by commas, with a button for each suggestion. */
export function WordsField({
  options = [],
  matchAll,
  ...field
}: FieldProps & SelectorProps & { options?: string[] }) {
  const { value, set } = useForm();
  const [typed, setTyped] = useState('');
  const words = listAt(value, field.path).map(String);
  const setWords = (next: string[]) =>
    set(field.path, next.length > 0 || matchAll ? next : undefined);
  const unused = options.filter((option) => !words.includes(option)).slice(0, SUGGESTIONS_MAX);
  return (
    <div className="stack">
      <TextInput
        {...useInputProps(field)}
        placeholder={isEmptied(value, field.path) ? 'None' : field.placeholder}
        // The typed text keeps a trailing comma, which the list does not have.
        value={splitWords(typed).join() === words.join() ? typed : words.join(', ')}
        autoComplete="off"
        autoCapitalize="none"
        spellCheck={false}
        onChange={({ currentTarget: { value: text } }) => {
          setTyped(text);
          setWords(splitWords(text));
        }}
      />
      <MatchAll path={field.path} label={matchAll} />
      {unused.length > 0 && (
        <div className="chips">
          {unused.map((option) => (
            <button
              key={option}
              type="button"
              className="suggestion"
              aria-label={`Add ${option} to ${field.label}`}
              onClick={() => setWords([...words, option])}
            >
              + {option}
            </button>
          ))}
        </div>
      )}
    </div>
  );
}

/** A list whose items can be added, removed and, if the order matters, moved. */
export function ListField({
  path,
  noun,
  blank,
  isOrdered = false,
  isBoxed = false,
  matchAll,
  all,
  children,
}: SelectorProps & {
  /** The list that matches everything, if there is a spelling for it. */
  all?: unknown[];
  path: Path;
  /** What one item is called, such as `backend`. */
  noun: string;
  blank: unknown;
  isOrdered?: boolean;
  /** For items that have lists of their own. */
  isBoxed?: boolean;
  children: (item: Path, index: number) => ReactNode;
}) {
  const { value, set } = useForm();
  const addButton = useRef<HTMLButtonElement>(null);
  const items = listAt(value, path);
  const remove = (index: number) => {
    set(path, items.length > 1 || matchAll ? items.toSpliced(index, 1) : undefined);
    addButton.current?.focus();
  };
  const moveUp = (index: number) =>
    set(path, items.toSpliced(index - 1, 2, items[index], items[index - 1]));
  return (
    <div className="stack">
      {items.map((_, index) => {
        const name = `${noun} ${index + 1}`;
        return (
          <div key={index} role="group" aria-label={name} className="item" data-boxed={isBoxed}>
            {isBoxed && <h3>{name}</h3>}
            <div className={isBoxed ? 'item-body' : 'fields'}>
              {children([...path, index], index)}
            </div>
            <div className="item-buttons">
              {isOrdered && (
                <ItemButton label={`Move ${name} up`} isOff={index === 0} act={() => moveUp(index)}>
                  ↑
                </ItemButton>
              )}
              <ItemButton label={`Remove ${name}`} act={() => remove(index)}>
                ✕
              </ItemButton>
            </div>
          </div>
        );
      })}
      <div>
        <Button
          ref={addButton}
          variant="default"
          size="compact-xs"
          onClick={() => set(path, [...items, blank])}
        >
          Add {noun}
        </Button>
      </div>
      <MatchAll path={path} label={matchAll} as={all} />
    </div>
  );
}

function ItemButton(props: { label: string; isOff?: boolean; act: () => void; children: string }) {
  const { label, isOff, act, children } = props;
  return (
    <button
      type="button"
      className="copy"
      aria-label={label}
      title={label}
      disabled={isOff}
      onClick={act}
    >
      {children}
    </button>
  );
}

export function Section(props: { title: string; help?: string; children: ReactNode }) {
  return (
    <fieldset className="section">
      <legend>{props.title}</legend>
      {props.help && <p className="small dim">{props.help}</p>}
      {props.children}
    </fieldset>
  );
}
