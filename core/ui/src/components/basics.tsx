// Small parts of every page.

import type { ComponentChildren, VNode } from "preact";
import { useLayoutEffect } from "preact/hooks";
import type { ApiError } from "../api/client";
import { outage } from "../api/health";
import { useNow } from "../api/hooks";
import { type Right, useRights } from "../api/rights";
import type { Reference } from "../api/types";
import { formatBytes, formatDuration } from "../model/format";
import { fillSeverity, type Severity, type State } from "../model/state";
import { objectHref } from "../router";
import { useStore } from "../store";

interface Titled {
  title: string;
  actions?: ComponentChildren;
  children?: ComponentChildren;
}

export function Page({ title, context, actions, children }: Titled & { context?: ComponentChildren }): VNode {
  useLayoutEffect(() => {
    document.title = `${title} · Keelson`;
  }, [title]);
  return (
    <>
      <div class="heading">
        <div>
          {context && <div class="muted">{context}</div>}
          <h1>{title}</h1>
        </div>
        <div class="controls">{actions}</div>
      </div>
      {children}
    </>
  );
}

export function Section({ title, actions, children }: Titled): VNode {
  return (
    <section aria-label={title}>
      <div class="heading">
        <h2>{title}</h2>
        <div class="controls">{actions}</div>
      </div>
      {children}
    </section>
  );
}

export function Badge({ label, severity }: State): VNode {
  return <span class={`badge ${severity}`}>{label}</span>;
}

export function StateText(state: State): VNode {
  return (
    <>
      <Badge {...state} /> {state.detail}
    </>
  );
}

export function Notice({
  severity = "neutral",
  children,
}: {
  severity?: Severity;
  children: ComponentChildren;
}): VNode {
  return (
    <div class={`notice ${severity}`} role={severity === "error" ? "alert" : "status"}>
      {children}
    </div>
  );
}

/** Its children, if the user has all these rights. */
export function Allowed({
  needs,
  otherwise,
  children,
}: {
  needs: Right[];
  otherwise?: string;
  children: ComponentChildren;
}): VNode | null {
  const allowed = useRights()(needs);
  if (allowed === undefined) return <span hidden aria-busy="true" />;
  if (allowed) return <>{children}</>;
  return otherwise ? <Notice>{otherwise}</Notice> : null;
}

export function Warnings({ texts = [] }: { texts?: string[] }): VNode {
  return (
    <>
      {texts.map((text) => (
        <Notice key={text} severity="warning">
          {text}
        </Notice>
      ))}
    </>
  );
}

/** Of something that the user did. */
export function Failure({ error }: { error?: ApiError }): VNode | null {
  return error ? <Notice severity="error">{error.message}</Notice> : null;
}

export interface Source {
  loading: boolean;
  error?: ApiError;
}

/** Says why data is missing, unless the banner of an outage already does. */
export function LoadErrors({ sources }: { sources: Source[] }): VNode {
  const down = useStore(outage);
  const errors = new Map(
    sources.flatMap(({ error }) => (error && !(down && error.transient) ? [[error.message, error]] : [])),
  );
  return (
    <>
      {[...errors.values()].map(({ code, message, transient }) => (
        <Notice key={message} severity={transient ? "warning" : "neutral"}>
          {code === 403 && <strong>You do not have access to this. </strong>}
          {message}
        </Notice>
      ))}
    </>
  );
}

/** In place of content that has not been loaded. */
export function Placeholder({ source }: { source: Source }): VNode {
  return source.loading ? (
    <p class="muted" aria-busy="true">
      Loading…
    </p>
  ) : (
    <LoadErrors sources={[source]} />
  );
}

export function Age({ time, suffix }: { time?: string; suffix?: string }): VNode | null {
  const now = useNow();
  return time ? (
    <time dateTime={time} title={time}>
      {formatDuration(now - Date.parse(time))}
      {suffix}
    </time>
  ) : null;
}

export function ObjectLink({ to, children }: { to: Reference; children?: ComponentChildren }): VNode {
  return <a href={objectHref(to)}>{children ?? to.name}</a>;
}

export function Meter({
  used,
  capacity,
  format = formatBytes,
}: {
  used?: number;
  capacity?: number;
  format?: (value: number) => string;
}): VNode {
  if (used === undefined || !capacity) return <span class="muted">Not measured</span>;
  return (
    <span class={`meter ${fillSeverity(used, capacity)}`}>
      <span>
        {format(used)} <span class="muted">of {format(capacity)}</span>
      </span>
      <span class="bar">
        <span style={{ width: `${Math.min(100, (100 * used) / capacity)}%` }} />
      </span>
    </span>
  );
}

/** Names and values. Empty values are left out. */
export function Facts({ facts }: { facts: Record<string, ComponentChildren> }): VNode {
  const shown = Object.entries(facts).filter(([, value]) => (Array.isArray(value) ? value.length : value));
  return (
    <dl class="facts card">
      {shown.map(([name, value]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  );
}

export function chips(texts: string[]): VNode[] {
  return [...new Set(texts)].map((text) => (
    // A long one scrolls, also by keyboard.
    <code key={text} class="chip" tabIndex={text.length > 80 ? 0 : undefined}>
      {text}
    </code>
  ));
}

interface SelectProps {
  label: string;
  value: string;
  /** Each a value, or a value and its text. */
  options: (string | [string, string])[];
  onChange(value: string): void;
}

export function Select({ label, value, options, onChange }: SelectProps): VNode {
  const pairs = options.map((option) => (typeof option === "string" ? [option, option] : option));
  return (
    <label>
      {label}
      <select value={value} onChange={(event) => onChange(event.currentTarget.value)}>
        {pairs.map(([one, text]) => (
          <option key={one} value={one}>
            {text}
          </option>
        ))}
      </select>
    </label>
  );
}
