import { advice, ApiError } from "../api/client";
import { Icon } from "../ui/icon";

/** A broker's error message, split into its parts. */
export interface ErrorParts {
  text: string;
  /**
   * The statement line that contains the error. `caret` is the line that marks the position with ^.
   */
  line: string;
  caret: string;
  hint: string;
  code: string;
}

export function parseError(message: string): ErrorParts {
  const out: ErrorParts = { text: "", line: "", caret: "", hint: "", code: "" };
  const lines = message.split("\n");
  const at = lines.findIndex((l, i) => i > 1 && /^ *\^$/.test(l));
  if (at > 0) [out.line, out.caret] = lines.splice(at - 1, 2) as [string, string];
  for (const l of lines) {
    if (l.startsWith("HINT: ")) out.hint = l.slice(6);
    else if (l.startsWith("SQLSTATE: ")) out.code = l.slice(10);
    else out.text += (out.text ? "\n" : "") + l;
  }
  return out;
}

/** Shows an SQL error with its position and hint. */
export function SqlError(p: { error: Error }) {
  const { text, line, caret, hint, code } = parseError(p.error.message);
  const reached = p.error instanceof ApiError && p.error.status > 0 && (p.error.status < 500 || p.error.status === 504); // 504 is a statement timeout
  return (
    <div class="fault" role="alert">
      <Icon name="warning" />
      <div>
        <b class="fault-text">{text}</b>
        {caret && (
          <pre class="caret" tabIndex={0} aria-label="Error location">
            {line}
            {"\n"}
            <span class="bad">{caret}</span>
          </pre>
        )}
        {hint && <p>{hint}</p>}
        {!reached && <p class="muted">{advice(p.error)}</p>}
        {code && <p class="muted">SQLSTATE {code}</p>}
      </div>
    </div>
  );
}
