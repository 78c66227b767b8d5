// Login and logout. The page stays mounted during login, so input is preserved and pending requests resume.
import { useState } from "preact/hooks";
import { buildUrl, ApiError, onExpired, send } from "../api/client";
import { refreshAll, useCall } from "../lib/data";
import { Dialog, openDialog } from "../ui/dialog";
import { ErrorAlert } from "../ui/error";
import { Fields } from "../ui/form";

let pendingLogin: Promise<void> | undefined;

/** Prompts for credentials when a session expires. Concurrent requests share one prompt. */
export function watchSessions() {
  onExpired(() => {
    pendingLogin ??= new Promise<void>((done) => openDialog((close) => <Login done={() => (close(), done())} />)).finally(() => {
      pendingLogin = undefined;
    });
    return pendingLogin;
  });
}

function basic(user: string, password: string): string {
  return `Basic ${btoa(String.fromCharCode(...new TextEncoder().encode(`${user}:${password}`)))}`;
}

const fields = [
  { name: "username", label: "User name", required: true, initial: "admin" },
  { name: "password", label: "Password", kind: "password" as const, required: true },
];

function Login(p: { done: () => void }) {
  const [values, change] = useState({ username: "admin", password: "" });
  const [error, setError] = useState<string>();
  const [busy, setBusy] = useState(false);
  const loginMethods = useCall("GET /v1/login", {});
  const login = async (e: Event) => {
    e.preventDefault();
    setBusy(true);
    try {
      await send("POST", "/v1/session", { headers: { Authorization: basic(values.username, values.password) } });
      p.done();
      refreshAll();
    } catch (e) {
      setError((e as ApiError).status === 401 ? "Incorrect user name or password." : (e as Error).message);
    } finally {
      setBusy(false);
    }
  };
  return (
    <Dialog title="Log in to Alluvium">
      <form onSubmit={login}>
        <Fields fields={fields} values={values} change={(v) => change(v as typeof values)} />
        <ErrorAlert error={error} />
        <div class="actions">
          {loginMethods.data?.oidc && <button type="button" onClick={toProvider}>Single sign-on</button>}
          <button type="submit" class="primary" disabled={busy}>{busy ? "Logging in…" : "Log in"}</button>
        </div>
      </form>
    </Dialog>
  );
}

/** Redirects to the identity provider, which redirects back to this page after login. */
function toProvider() {
  location.assign(buildUrl("/v1/login/oidc", { next: location.pathname + location.search }));
}

export async function logout() {
  await send("DELETE", "/v1/session");
  location.reload(); // discard the user's data from memory
}
