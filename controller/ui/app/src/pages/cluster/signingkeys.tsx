import { call } from "../../api/client";
import type { CreatedSigningKey } from "../../api/schema";
import { useData } from "../../lib/data";
import { act, Dialog, openDialog } from "../../ui/dialog";
import { Card, Empty, Facts, Loading } from "../../ui/page";
import { Table } from "../../ui/table";

type Key = { role: string; name: string };

const keyID = (k: Key) => `${k.role}:${k.name}`;

/** Also lists the keys of roles that can log in. Those keys are only suspended, so they may need to be revoked. */
async function load() {
  const { roles } = await call("GET /v1/roles", {});
  const keysOf = async (role: string) => (await call("GET /v1/roles/{role}/signingKeys", { role })).names.map((name) => ({ role, name }));
  const keys = await Promise.all(roles.map((r) => keysOf(r.roleName)));
  return { keys: keys.flat(), eligible: roles.filter((r) => !r.login && !r.admin).map((r) => r.roleName) };
}

/** Lists, creates and revokes the keys with which applications sign tokens. */
export function SigningKeys() {
  const resource = useData("signing keys", load);
  const eligible = resource.data?.eligible ?? [];
  return (
    <Card title="Signing keys" hint="Your application uses a key to sign a token for each customer" resource={resource}
      actions={<button type="button" disabled={eligible.length === 0} onClick={() => create(eligible)}>New key…</button>}>
      {!resource.data && !resource.error && <Loading />}
      {resource.data && (
        <Table
          label="signing keys"
          rows={resource.data.keys}
          rowKey={keyID}
          sort="role"
          empty={<Empty icon="security" title="No signing keys">{eligible.length === 0 && "First create a role that cannot log in."}</Empty>}
          columns={[
            { id: "role", head: "Role", value: (k) => k.role },
            { id: "name", head: "Name", value: (k) => k.name },
            { id: "kid", head: "Key ID (kid)", value: keyID, cell: (k) => <code>{keyID(k)}</code> },
            { id: "do", head: "", value: () => "", cell: (k) => <button type="button" class="small" onClick={() => revoke(k)}>Revoke…</button> },
          ]}
        />
      )}
    </Card>
  );
}

function create(roles: string[]) {
  act({
    title: "New signing key",
    text: "Any application that has this key can sign tokens with the privileges of the selected role.",
    fields: [
      { name: "role", label: "Role", kind: "select", options: roles },
      { name: "name", label: "Name", required: true, placeholder: "web1" },
    ],
    verb: "Create",
    run: async (v) => showSecret(await call("POST /v1/roles/{role}/signingKeys/{name}", { role: v["role"] ?? "", name: v["name"] ?? "" })),
  });
}

function showSecret(key: CreatedSigningKey) {
  openDialog((close) => (
    <Dialog title="Signing key created" close={close} wide>
      <form>
        <p>Copy the secret now, because it is not shown again. Keep it on your application's servers.</p>
        <Facts items={[["Algorithm", "HS256"], ["Key ID (kid)", <code key="kid">{key.kid}</code>], ["Secret", <code key="secret">{key.secret}</code>]]} />
        <div class="actions"><button type="button" class="primary" onClick={close}>Done</button></div>
      </form>
    </Dialog>
  ));
}

function revoke(k: Key) {
  act({
    title: `Revoke ${keyID(k)}`,
    text: "All tokens that were signed with this key stop working, and their sessions end.",
    verb: "Revoke",
    danger: true,
    run: async () => (await call("DELETE /v1/roles/{role}/signingKeys/{name}", k)).status,
  });
}
