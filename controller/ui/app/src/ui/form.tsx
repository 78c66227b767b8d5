// Forms built from field lists. Server errors appear next to their field, and input is preserved
// until it is accepted.
import type { ComponentChildren } from "preact";
import { useId, useState } from "preact/hooks";
import { ErrorAlert } from "./error";

export interface Field {
  name: string;
  label: string;
  kind?: "text" | "password" | "number" | "select" | "switch" | "area";
  /** The choices of a select field: values, or [value, label] pairs. */
  options?: (string | [string, string])[];
  hint?: ComponentChildren;
  placeholder?: string;
  required?: boolean;
  initial?: string;
  /** Whether the field applies, given the other values. */
  when?: (v: Values) => boolean;
}

/** Field values by name. A switch is "true" when on and "" when off. */
export type Values = Record<string, string>;

export function initialValues(fields: Field[], kept?: Values): Values {
  return Object.fromEntries(fields.map((f) => [f.name, kept?.[f.name] ?? f.initial ?? (f.kind === "select" ? optionOf(f.options?.[0] ?? "")[0] : "")]));
}

function optionOf(o: string | [string, string]): [string, string] {
  return typeof o === "string" ? [o, o] : o;
}

/** Returns the field whose name or label appears first in an error message. */
export function fieldOf(error: string, fields: Field[]): string | undefined {
  const at = (word: string) => {
    const m = new RegExp(`(^|[^\\w])${word.replace(/[^\w ]/g, "\\$&")}($|[^\\w])`, "i").exec(error);
    return m ? m.index : Infinity;
  };
  const found = fields.map((f) => ({ name: f.name, at: Math.min(at(f.name), at(f.label)) })).sort((a, b) => a.at - b.at)[0];
  return found && found.at < Infinity ? found.name : undefined;
}

/** Renders the fields as controlled inputs. */
export function Fields(p: { fields: Field[]; values: Values; change: (v: Values) => void; error?: string | undefined }) {
  const id = useId();
  const wrong = p.error ? fieldOf(p.error, p.fields) : undefined;
  return (
    <div class="fields">
      {p.fields
        .filter((f) => !f.when || f.when(p.values))
        .map((f) => (
          <Input key={f.name} id={`${id}-${f.name}`} field={f} value={p.values[f.name] ?? ""} error={wrong === f.name ? p.error : undefined}
            change={(v) => p.change({ ...p.values, [f.name]: v })} />
        ))}
    </div>
  );
}

function Input(p: { id: string; field: Field; value: string; error: string | undefined; change: (v: string) => void }) {
  const f = p.field;
  const note = p.error || f.hint ? `${p.id}-note` : undefined;
  const common = {
    id: p.id,
    name: f.name,
    required: f.required ?? false,
    "aria-invalid": p.error !== undefined,
    "aria-describedby": note,
    placeholder: f.placeholder,
    onInput: (e: { currentTarget: { value: string } }) => p.change(e.currentTarget.value),
  };
  const label = <label for={p.id}>{f.label}</label>;
  return (
    <div class={`field ${f.kind ?? "text"}`}>
      {f.kind !== "switch" && label}
      {f.kind === "select" ? (
        <select {...common} value={p.value}>
          {(f.options ?? []).map(optionOf).map(([value, text]) => (
            <option key={value} value={value}>{text}</option>
          ))}
        </select>
      ) : f.kind === "area" ? (
        <textarea {...common} rows={6} spellcheck={false} value={p.value} />
      ) : f.kind === "switch" ? (
        <input id={p.id} name={f.name} type="checkbox" checked={p.value === "true"} aria-describedby={note} onChange={(e) => p.change(e.currentTarget.checked ? "true" : "")} />
      ) : (
        <input {...common} type={(f.kind ?? "text") as "text"} value={p.value} spellcheck={false} autocomplete={f.kind === "password" ? "current-password" : "off"} />
      )}
      {f.kind === "switch" && label}
      {note && (
        <p id={note} class={p.error ? "field-error" : "muted"}>
          {p.error ?? f.hint}
        </p>
      )}
    </div>
  );
}

/** A complete form. Errors that name no field appear below the fields. */
export function Form(p: { fields: Field[]; submit: string; run: (v: Values) => Promise<unknown>; danger?: boolean; children?: ComponentChildren }) {
  const [values, change] = useState(() => initialValues(p.fields));
  const [error, setError] = useState<Error>();
  const [busy, setBusy] = useState(false);
  const submit = async (e: Event) => {
    e.preventDefault();
    setBusy(true);
    try {
      await p.run(values);
      setError(undefined);
    } catch (e) {
      setError(e as Error);
    } finally {
      setBusy(false);
    }
  };
  return (
    <form onSubmit={submit}>
      <Fields fields={p.fields} values={values} change={change} error={error?.message} />
      {error && fieldOf(error.message, p.fields) === undefined && <ErrorAlert error={error} />}
      <div class="actions">
        {p.children}
        <button type="submit" class={p.danger ? "danger" : "primary"} disabled={busy}>
          {busy ? "Working…" : p.submit}
        </button>
      </div>
    </form>
  );
}
