import { useEffect, useState } from "preact/hooks";
import { Icon } from "./icon";

interface Toast {
  id: number;
  text: string;
  bad: boolean;
}

let toasts: Toast[] = [];
let next = 1;
const changeEvent = "alluvium:toast";

/** Briefly shows a confirmation or a background error. */
export function toast(text: string, bad = false) {
  const one = { id: next++, text, bad };
  toasts = [...toasts.slice(-3), one];
  dispatchEvent(new Event(changeEvent));
  setTimeout(() => drop(one.id), bad ? 15_000 : 6000);
}

function drop(id: number) {
  toasts = toasts.filter((t) => t.id !== id);
  dispatchEvent(new Event(changeEvent));
}

export function Toasts() {
  const [list, set] = useState(toasts);
  useEffect(() => {
    const on = () => set(toasts);
    addEventListener(changeEvent, on);
    return () => removeEventListener(changeEvent, on);
  }, []);
  return (
    <div class="toasts" role="status" aria-live="polite">
      {list.map((t) => (
        <div key={t.id} class={t.bad ? "toast bad" : "toast"}>
          <Icon name={t.bad ? "warning" : "good"} />
          <span>{t.text}</span>
          <button type="button" class="plain" aria-label="Close" onClick={() => drop(t.id)}>
            <Icon name="close" />
          </button>
        </div>
      ))}
    </div>
  );
}
