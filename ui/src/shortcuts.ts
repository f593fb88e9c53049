// Single-key shortcuts. They are ignored in text fields and can be turned off (WCAG 2.1.4).

import { useEffect, useRef } from 'react';

const STORAGE_KEY = 'rialto.keys';
/** The maximum time between the keys of a two-key shortcut. */
const PAIR_MS = 1_200;

export function areShortcutsOn(): boolean {
  return window.localStorage.getItem(STORAGE_KEY) !== 'off';
}

export function setShortcutsOn(isOn: boolean): void {
  window.localStorage.setItem(STORAGE_KEY, isOn ? 'on' : 'off');
}

export interface KeyPress {
  key: string;
  isTyping: boolean;
  isModified: boolean;
  isInDialog: boolean;
}

/** The bound shortcut (`/`, `g o`) that a key press triggers, given the previous key. */
export function matchShortcut(
  press: KeyPress,
  before: string | undefined,
  bound: readonly string[],
): string | undefined {
  if (press.isTyping || press.isModified || press.isInDialog) return undefined;
  const pair = before === undefined ? undefined : `${before} ${press.key}`;
  if (pair !== undefined && bound.includes(pair)) return pair;
  return bound.includes(press.key) ? press.key : undefined;
}

export function toKeyPress(event: KeyboardEvent): KeyPress {
  const target = event.target instanceof Element ? event.target : undefined;
  const isTyping =
    target?.closest(
      'input:not([type=range]):not([type=checkbox]):not([type=radio]), textarea, select, [contenteditable=true]',
    ) != null;
  return {
    key: event.key,
    isTyping,
    isModified: event.ctrlKey || event.metaKey || event.altKey,
    isInDialog: document.querySelector('[role=dialog][aria-modal=true]') !== null,
  };
}

export function useShortcuts(bindings: Record<string, () => void>): void {
  const latest = useRef(bindings);
  useEffect(() => {
    latest.current = bindings;
  });
  useEffect(() => {
    let before: { key: string; at: number } | undefined;
    const listen = (event: KeyboardEvent) => {
      if (event.defaultPrevented || !areShortcutsOn()) return;
      const press = toKeyPress(event);
      const last = before && event.timeStamp - before.at < PAIR_MS ? before.key : undefined;
      const name = matchShortcut(press, last, Object.keys(latest.current));
      before =
        press.isTyping || press.isModified ? undefined : { key: event.key, at: event.timeStamp };
      if (name === undefined) return;
      event.preventDefault();
      before = undefined;
      latest.current[name]?.();
    };
    window.addEventListener('keydown', listen);
    return () => window.removeEventListener('keydown', listen);
  }, []);
}
