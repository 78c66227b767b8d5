import { call } from "../../api/client";
import type { GrantDoc, RoleDoc } from "../../api/schema";
import { useCall } from "../../lib/data";
import { act } from "../../ui/dialog";
import { Card, Empty, Loading } from "../../ui/page";
import { Table } from "../../ui/table";

/** Splits a comma-separated list. */
export function splitList(text = ""): string[] {
  return text.split(",").map((item) => item.trim()).filter(Boolean);
}

function grantText(g: GrantDoc): string {
  const columns = g.columns ? ` (${g.columns.join(", ")})` : "";
  return `${g.privileges.join(", ")}${columns} on ${g.on} ${g.name ?? ""}${g.grantOption ? " with grant option" : ""}`.trim();
}

const kind = (r: RoleDoc) => (r.admin ? "administrator" : r.login ? "user" : "role");
const attributes = (r: RoleDoc) => Object.entries(r.attributes ?? {}).map(([name, value]) => `${name}=${value}`).join(", ");

export function Roles() {
  const resource = useCall("GET /v1/roles", {}, 15000);
  const roleNames = [...(resource.data?.predefined ?? []), ...(resource.data?.roles ?? []).filter((r) => !r.login).map((r) => r.roleName)];
  return (
    <Card title="Roles" resource={resource} actions={<button type="button" onClick={() => edit(undefined, roleNames)}>New role…</button>}>
      {!resource.data && !resource.error && <Loading />}
      {resource.data && (
        <Table
          label="roles"
          rows={resource.data.roles}
          rowKey={(r) => r.roleName}
          sort="name"
          empty={<Empty icon="users" title="No roles">Grant privileges to a role, then add users as its members.</Empty>}
          columns={[
            { id: "name", head: "Name", value: (r) => r.roleName },
            { id: "kind", head: "Type", value: kind, facet: true },
            { id: "of", head: "Member of", value: (r) => (r.memberOf ?? []).join(", ") },
            { id: "grants", head: "Privileges", value: (r) => (r.grants ?? []).map(grantText).join("; ") },
            { id: "attributes", head: "Attributes", value: attributes },
            {
              id: "do", head: "", value: () => "",
              cell: (r) => (
                <>
                  <button type="button" class="small" onClick={() => edit(r, roleNames)}>Edit…</button> <button type="button" class="small" onClick={() => grant(r)}>Grant…</button>{" "}
                  {r.grants && <button type="button" class="small" onClick={() => revoke(r)}>Revoke…</button>} <button type="button" class="small" onClick={() => remove(r)}>Drop…</button>
                </>
              ),
            },
          ]}
        />
      )}
    </Card>
  );
}

/** Refetches a role before updating it, so that stale page data does not restore revoked grants. */
async function change(role: string, how: (r: RoleDoc) => Partial<RoleDoc>): Promise<string> {
  const now = await call("GET /v1/roles/{role}", { role });
  return (await call("PUT /v1/roles/{role}", { role }, { body: { ...now, ...how(now) } })).status;
}

function edit(r: RoleDoc | undefined, roleNames: string[]) {
  act({
    title: r ? `Edit role ${r.roleName}` : "New role",
    fields: [
      ...(r ? [] : [{ name: "roleName", label: "Name", required: true }]),
      { name: "login", label: "Can log in", kind: "switch", initial: r?.login ? "true" : "" },
      { name: "password", label: "Password", kind: "password", when: (v) => !!v["login"], hint: r?.password && "Leave empty to keep the current password." },
      { name: "memberOf", label: "Member of", initial: (r?.memberOf ?? []).join(", "), hint: `Comma-separated. Available roles: ${roleNames.join(", ")}` },
      { name: "attributes", label: "Attributes", initial: r ? attributes(r) : "", placeholder: "region=eu", hint: "Comma-separated name=value pairs. Policies read them with user_attribute('region')." },
    ],
    verb: r ? "Save" : "Create",
    run: async (v) => {
      const pairs = splitList(v["attributes"]).map((pair) => [pair.split("=")[0] ?? "", pair.split("=").slice(1).join("=")]);
      const doc = { login: !!v["login"], password: v["password"] ?? "", memberOf: splitList(v["memberOf"]) };
      // Commas in values are ambiguous in this field, so attributes are parsed only if they were edited.
      if (r) return change(r.roleName, () => (v["attributes"] === attributes(r) ? doc : { ...doc, attributes: Object.fromEntries(pairs) }));
      const role = v["roleName"] ?? "";
      if ((await call("GET /v1/roles", {})).roles.some((other) => other.roleName === role)) throw new Error(`A role with the name ${role} already exists.`);
      return (await call("PUT /v1/roles/{role}", { role }, { body: { roleName: role, ...doc, attributes: Object.fromEntries(pairs) } })).status;
    },
  });
}

function grant(r: RoleDoc) {
  act({
    title: `Grant to ${r.roleName}`,
    fields: [
      { name: "on", label: "Object type", kind: "select", options: ["table", "schema", "tenant", "database"] },
      { name: "name", label: "Name", required: true, when: (v) => v["on"] !== "database" },
      { name: "privileges", label: "Privileges", required: true, initial: "SELECT", hint: "Tables and tenants: SELECT, INSERT, UPDATE, DELETE, MONITOR, OPERATE. Schemas: USAGE, CREATE. Database: DASHBOARD, MONITOR, OPERATE, KEYS, AUDIT, ERASE." },
      { name: "columns", label: "Columns (optional)", when: (v) => v["on"] === "table" },
    ],
    verb: "Grant",
    run: (v) => {
      const g: GrantDoc = { on: v["on"] as GrantDoc["on"], name: v["name"] ?? "", privileges: splitList(v["privileges"]), columns: v["on"] === "table" ? splitList(v["columns"]) : [] };
      return change(r.roleName, (now) => ({ grants: [...(now.grants ?? []), g] }));
    },
  });
}

function revoke(r: RoleDoc) {
  act({
    title: `Revoke from ${r.roleName}`,
    text: "The change applies to open sessions immediately.",
    fields: [{ name: "grant", label: "Grant", kind: "select", options: (r.grants ?? []).map(grantText) }],
    verb: "Revoke",
    run: (v) => change(r.roleName, (now) => ({ grants: (now.grants ?? []).filter((g) => grantText(g) !== v["grant"]) })),
  });
}

function remove(r: RoleDoc) {
  act({ title: `Drop ${r.roleName}`, text: "Members lose the privileges granted through this role.", verb: "Drop", danger: true, run: async () => (await call("DELETE /v1/roles/{role}", { role: r.roleName })).status });
}
