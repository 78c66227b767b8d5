import { call } from "../../api/client";
import type { UserResponse } from "../../api/schema";
import { useCall } from "../../lib/data";
import { act } from "../../ui/dialog";
import { Card, Empty, Loading, State } from "../../ui/page";
import { Table } from "../../ui/table";

const role = { name: "role", label: "Role", kind: "select" as const, options: [["USER", "User (query and view)"], ["ADMIN", "Administrator (full access)"]] as [string, string][] };

export function Users() {
  const resource = useCall("GET /users", {}, 15000);
  const me = useCall("GET /v1/session", {});
  return (
    <Card title="Users" resource={resource} actions={<button type="button" onClick={add}>Add user…</button>}>
      {!resource.data && !resource.error && <Loading />}
      {resource.data && (
        <Table
          label="users"
          rows={Object.values(resource.data.users)}
          rowKey={(u) => u.username}
          sort="name"
          empty={<Empty icon="users" title="No users">Authentication is off: local connections have full access, and remote connections are denied. Create an administrator to turn it on.</Empty>}
          columns={[
            { id: "name", head: "User", value: (u) => u.username, cell: (u) => <>{u.username} {u.username === me.data?.user && <State value="you" tone="plain" />}</> },
            { id: "role", head: "Role", value: (u) => u.role, cell: (u) => (u.role === "ADMIN" ? "administrator" : "user"), facet: true },
            {
              id: "do", head: "", value: () => "",
              cell: (u) => (
                <>
                  <button type="button" class="small" onClick={() => password(u)}>Change password…</button> <button type="button" class="small" onClick={() => change(u)}>Change role…</button>{" "}
                  <button type="button" class="small" onClick={() => remove(u)}>Delete…</button>
                </>
              ),
            },
          ]}
        />
      )}
    </Card>
  );
}

function add() {
  act({
    title: "Add user",
    fields: [{ name: "username", label: "User name", required: true }, { name: "password", label: "Password", kind: "password", required: true }, role],
    verb: "Add",
    run: async (v) => (await call("POST /users", {}, { body: v })).status,
  });
}

function password(u: UserResponse) {
  act({
    title: `Change the password of ${u.username}`,
    text: "Sessions that use the old password are terminated immediately.",
    fields: [{ name: "password", label: "New password", kind: "password", required: true }],
    verb: "Save",
    run: async (v) => (await call("PUT /users/{user}", { user: u.username }, { body: v })).status,
  });
}

function change(u: UserResponse) {
  act({ title: `Change the role of ${u.username}`, fields: [{ ...role, initial: u.role }], verb: "Save", run: async (v) => (await call("PUT /users/{user}", { user: u.username }, { body: v })).status });
}

function remove(u: UserResponse) {
  act({ title: `Delete ${u.username}`, text: "This user will no longer be able to log in.", verb: "Delete", danger: true, run: async () => (await call("DELETE /users/{user}", { user: u.username })).status });
}
