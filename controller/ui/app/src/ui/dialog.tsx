// Windows over the page. act() is how something is changed: it says what will
// happen, shows what the server would do, and does it only then.
import type { ComponentChildren } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { refreshAll } from "../lib/data";
import { Fault } from "./fault";
import { type Field, Fields, fieldOf, initialValues, type Values } from "./form";
import { Icon } from "./icon";
import { Loading } from "./page";
import { toast } from "./toast";

type Draw = (close: () => void) => ComponentChildren;

let open: { id: number; draw: Draw }[] = [];
let next = 1;
const changed = "alluvium:dialog";

/** Shows something over the page until it is closed. */
export function openDialog(draw: Draw) {
  open = [...open, { id: next++, draw }];
  dispatchEvent(new Event(changed));
}

function close(id: number) {
  open = open.filter((d) => d.id !== id);
  dispatchEvent(new Event(changed));
}

/** Where the dialogs of all pages appear. */
export function Dialogs() {
  const [list, set] = useState(open);
  useEffect(() => {
    const on = () => set(open);
    addEventListener(changed, on);
    return () => removeEventListener(changed, on);
  }, []);
  return <>{list.map((d) => <div key={d.id}>{d.draw(() => close(d.id))}</div>)}</>;
}

/** A window over the page. The browser keeps the focus in it; Escape closes it. */
export function Dialog(p: { title: string; close?: () => void; wide?: boolean; children: ComponentChildren }) {
  const ref = useRef<HTMLDialogElement>(null);
  useEffect(() => {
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
  /** Asks the server what would be done; the action is offered only then. */
  preview?: (v: Values) => Promise<ComponentChildren>;
  /** The word on the button, such as "Pause". */
  verb: string;
  danger?: boolean;
  /** What must be typed before something is lost for good. */
  sure?: string;
  /** Does it; what it returns is told for a few seconds. */
  run: (v: Values) => Promise<string | void>;
}

/** Asks before something is changed, and then does it. */
export function act(a: Action) {
  openDialog((close) => <ActionDialog a={a} close={close} />);
}

function ActionDialog(p: { a: Action; close: () => void }) {
  const { a } = p;
  const fields = a.sure ? [...(a.fields ?? []), { name: "sure", label: `Type ${a.sure} to confirm` }] : (a.fields ?? []);
  const [values, setValues] = useState(() => initialValues(fields));
  const [plan, setPlan] = useState<ComponentChildren>();
  const [error, setError] = useState<Error>();
  const [busy, setBusy] = useState(false);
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
  const look = () => attempt(async () => setPlan((await a.preview!(values)) ?? null));
  const go = () =>
    attempt(async () => {
      const said = await a.run(values);
      p.close();
      if (said) toast(said);
      refreshAll();
    });
  useEffect(() => {
    if (a.preview && !a.fields?.length) void look();
  }, []);

  return (
    <Dialog title={a.title} close={p.close} wide={a.preview !== undefined}>
      <form
        onSubmit={(e) => {
          e.preventDefault();
          void (planned ? go() : look());
        }}
      >
        {a.text && <p>{a.text}</p>}
        <Fields fields={fields} values={values} error={error?.message}
          change={(v) => {
            setValues(v);
            if (a.fields?.length && v["sure"] === values["sure"]) setPlan(undefined); // it was made for other values
          }} />
        {plan}
        {busy && !planned && <Loading />}
        {error && fieldOf(error.message, fields) === undefined && <Fault error={error} />}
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
