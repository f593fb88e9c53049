// Tabs whose selection is the `tab` parameter of the URL. They are links, and arrow keys walk them.

import { Link } from '@tanstack/react-router';
import { type KeyboardEvent, type ReactNode, useEffect, useId, useRef } from 'react';
import type { Level } from '../api/views';
import { HealthIcon } from './health-indicators';

export interface Tab<T extends string> {
  id: T;
  name: string;
  /** Set if the tab has the details of a problem. */
  level?: Level;
}

function onKeyDown(event: KeyboardEvent<HTMLElement>) {
  if (event.altKey || event.ctrlKey || event.metaKey) return;
  const all = [...event.currentTarget.querySelectorAll<HTMLElement>('[role=tab]')];
  const at = all.findIndex((tab) => tab === document.activeElement);
  const steps = { ArrowLeft: at - 1, ArrowRight: (at + 1) % all.length, Home: 0, End: -1, ' ': at };
  if (!(event.key in steps)) return;
  event.preventDefault();
  const next = all.at(steps[event.key as keyof typeof steps]);
  next?.focus();
  next?.click();
}

/** The first tab is the default, and has no parameter. */
export function Tabs<T extends string>({
  label,
  tabs,
  selected,
  children,
}: {
  label: string;
  tabs: readonly Tab<T>[];
  selected: T;
  children: ReactNode;
}) {
  const prefix = useId();
  const list = useRef<HTMLDivElement>(null);
  useEffect(() => {
    // On a phone the tabs scroll. Measuring forces a layout, so it waits for the frame's own.
    const frame = requestAnimationFrame(() => {
      const tab = list.current?.querySelector<HTMLElement>('[aria-selected=true]');
      if (tab) list.current?.scrollTo({ left: tab.offsetLeft - list.current.clientWidth / 3 });
    });
    return () => cancelAnimationFrame(frame);
  }, [selected]);
  return (
    <>
      <div className="tabs" role="tablist" aria-label={label} ref={list} onKeyDown={onKeyDown}>
        {tabs.map(({ id, name, level }, index) => (
          <Link
            key={id}
            to="."
            search={(search: object) => ({ ...search, tab: index === 0 ? undefined : id }) as never}
            activeOptions={{ explicitUndefined: true }}
            resetScroll={false}
            preload={false}
            role="tab"
            id={`${prefix}${id}`}
            aria-selected={id === selected}
            aria-controls={`${prefix}panel`}
            aria-description={level && 'has the details of a problem'}
            tabIndex={id === selected ? 0 : -1}
          >
            {name}
            {level && <HealthIcon level={level} />}
          </Link>
        ))}
      </div>
      <div
        className="column"
        role="tabpanel"
        id={`${prefix}panel`}
        aria-labelledby={`${prefix}${selected}`}
      >
        {children}
      </div>
    </>
  );
}
