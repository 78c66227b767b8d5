// Modal dialogs. Mutations use act(), which describes and previews a change before applying it.
import type { ComponentChildren } from "preact";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { refreshAll } from "../lib/data";
import { ErrorAlert } from "./error";
import { type Field, Fields, fieldOf, initialValues, type Values } from "./form";
import { Icon } from "./icon";
import { Loading } from "./page";
import { toast } from "./toast";

type DialogRenderer = (close: () => void) => ComponentChildren;

let open: { id: number; draw: DialogRenderer }[] = [];
let next = 1;
const changeEvent = "alluvium:dialog";

/** Opens a dialog. */
export function openDialog(draw: DialogRenderer) {
  open = [...open, { id: next++, draw }];
  dispatchEvent(new Event(changeEvent));
}

function close(id: number) {
  open = open.filter((d) => d.id !== id);
  dispatchEvent(new Event(changeEvent));
}

/** Renders the open dialogs. */
export function Dialogs() {
  const [list, set] = useState(open);
  useLayoutEffect(() => {
    const on = () => set(open);
    addEventListener(changeEvent, on);
    return () => removeEventListener(changeEvent, on);
  }, []);
  return <>{list.map((d) => <div key={d.id}>{d.draw(() => close(d.id))}</div>)}</>;
}

/** A modal dialog. The browser traps focus in it, and Escape closes it. */
export function Dialog(p: { title: string; close?: () => void; wide?: boolean; children: ComponentChildren }) {
  const ref = useRef<HTMLDialogElement>(null);
  // useEffect would run a frame later, and keys typed in that frame would be lost.
  useLayoutEffect(() => {
    const before = document.activeElement as HTMLElement | null;
    ref.current!.showModal();
    return () => before?.focus?.();
  }, []);
  return (
    <dialog ref={ref} class={p.wide ? "wide" : ""} aria-label={p.title}
      onCancel={(e) => {
        e.preventDefault();
        p.close?.();
      }}>
      <header>
        <h2>{p.title}</h2>
        {p.close && (
          <button type="button" class="plain" aria-label="Close" onClick={p.close}>
            <Icon name="close" />
          </button>
        )}
      </header>
      {p.children}
    </dialog>
  );
}

export interface Action {
  title: string;
  /** What will happen, in a sentence or two. */
  text?: ComponentChildren;
  fields?: Field[];
  /** Performs a dry run, which must succeed before the action is offered. */
  preview?: (v: Values) => Promise<ComponentChildren>;
  /** The label of the confirm button, such as "Pause". */
  verb: string;
  danger?: boolean;
  /** Text that the user must type to confirm an irreversible action. */
  sure?: string;
  /** Performs the action. A returned message is shown as a toast. */
  run: (v: Values) => Promise<string | void>;
}

/** Runs an action after the user confirms it. */
export function act(a: Action) {
  openDialog((close) => <ActionDialog a={a} close={close} />);
}

function ActionDialog(p: { a: Action; close: () => void }) {
  const { a } = p;
  const fields = a.sure ? [...(a.fields ?? []), { name: "sure", label: `Type ${a.sure} to confirm` }] : (a.fields ?? []);
  const [values, setValues] = useState(() => initialValues(fields));
  const [plan, setPlan] = useState<ComponentChildren>();
  const [error, setError] = useState<Error>();
  // A dialog without fields runs its preview as soon as it opens. Its button starts disabled,
  // because a click that was aimed at "Preview" could otherwise arrive after the preview and
  // confirm the action.
  const previewsOnOpen = a.preview !== undefined && !a.fields?.length;
  const [busy, setBusy] = useState(previewsOnOpen);
  const planned = !a.preview || plan !== undefined;

  const attempt = async (f: () => Promise<void>) => {
    setBusy(true);
    setError(undefined);
    try {
      await f();
    } catch (e) {
      setError(e as Error);
    } finally {
      setBusy(false);
    }
  };
  const runPreview = () => attempt(async () => setPlan((await a.preview!(values)) ?? null));
  const runAction = () =>
    attempt(async () => {
      const message = await a.run(values);
      p.close();
      if (message) toast(message);
      refreshAll();
    });
  useEffect(() => {
    if (previewsOnOpen) void runPreview();
  }, []);

  return (
    <Dialog title={a.title} close={p.close} wide={a.preview !== undefined}>
      <form
        onSubmit={(e) => {
          e.preventDefault();
          void (planned ? runAction() : runPreview());
        }}
      >
        {a.text && <p>{a.text}</p>}
        <Fields fields={fields} values={values} error={error?.message}
          change={(v) => {
            setValues(v);
            if (a.fields?.length && v["sure"] === values["sure"]) setPlan(undefined); // the preview is out of date
          }} />
        {plan}
        {busy && !planned && <Loading />}
        {error && fieldOf(error.message, fields) === undefined && <ErrorAlert error={error} />}
        <div class="actions">
          <button type="button" onClick={p.close}>Cancel</button>
          <button type="submit" class={a.danger && planned ? "danger" : "primary"} disabled={busy || (planned && a.sure !== undefined && values["sure"] !== a.sure)}>
            {busy ? "Working…" : planned ? a.verb : "Preview"}
          </button>
        </div>
      </form>
    </Dialog>
  );
}
