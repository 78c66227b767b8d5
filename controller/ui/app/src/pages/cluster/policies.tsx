import type { PolicyDoc } from "../../api/schema";
import { useCall } from "../../lib/data";
import type { Field } from "../../ui/form";
import { Card, Empty, Loading, State } from "../../ui/page";
import { actBySql } from "../../ui/sqlaction";
import { Table } from "../../ui/table";
import { splitList } from "./roles";

const name = (text = "") => `"${text.replaceAll('"', '""')}"`;
const table = (raw = "") => raw.split(".").map(name).join(".");
const roles = (text = "") => splitList(text).map((role) => (role.toLowerCase() === "public" ? "PUBLIC" : name(role))).join(", ") || "PUBLIC";

function describePolicy(p: PolicyDoc): string {
  if (p.mask) return `${p.column ?? "(dropped column)"} AS ${p.mask}`;
  return [p.restrictive && "RESTRICTIVE", p.commands?.length === 1 && `FOR ${p.commands[0]}`, p.using && `USING (${p.using})`, p.check && `WITH CHECK (${p.check})`].filter(Boolean).join(" ");
}

export function Policies() {
  const resource = useCall("GET /v1/policies", {}, 15000);
  const deniedTables = resource.data?.rowSecurity.filter((t) => !resource.data?.policies.some((p) => p.table === t && !p.mask)) ?? [];
  return (
    <Card title="Row policies and column masks" resource={resource} actions={<><button type="button" onClick={newPolicy}>New row policy…</button> <button type="button" onClick={newMask}>New column mask…</button></>}>
      {!resource.data && !resource.error && <Loading />}
      {deniedTables.length > 0 && <p>These tables have row-level security enabled but no policy, so only administrators and owners can see their rows: {deniedTables.join(", ")}.</p>}
      {resource.data && (
        <Table
          label="policies"
          rows={resource.data.policies}
          rowKey={(p) => `${p.table} ${p.name}`}
          sort="table"
          empty={<Empty icon="users" title="No policies">Users who can read a table see all of its rows and values.</Empty>}
          columns={[
            { id: "table", head: "Table", value: (p) => p.table },
            { id: "name", head: "Name", value: (p) => p.name, cell: (p) => <>{p.name} {!p.active && <State value="row-level security disabled" tone="plain" />}</> },
            { id: "kind", head: "Type", value: (p) => (p.mask ? "column mask" : "row policy"), facet: true },
            { id: "roles", head: "Roles", value: (p) => p.roles.join(", ") + (p.except ? ` except ${p.except.join(", ")}` : "") },
            { id: "says", head: "Definition", value: describePolicy, cell: (p) => <code>{describePolicy(p)}</code> },
            { id: "do", head: "", value: () => "", cell: (p) => <button type="button" class="small" onClick={() => remove(p)}>Drop…</button> },
          ]}
        />
      )}
    </Card>
  );
}

const common: Field[] = [{ name: "name", label: "Name", required: true }, { name: "table", label: "Table", required: true }, { name: "roles", label: "Roles", placeholder: "PUBLIC", hint: "Comma-separated. Leave empty to apply to all users." }];

function newPolicy() {
  const using: Field = { name: "using", label: "Predicate (USING)", kind: "area", required: true, placeholder: "region = user_attribute('region')" };
  actBySql({ title: "New row policy", text: "This also enables row-level security on the table. Users then see only the rows that a policy allows.", fields: [...common, using], verb: "Create" }, (v) => [
    `CREATE POLICY ${name(v["name"])} ON ${table(v["table"])} TO ${roles(v["roles"])} USING (${v["using"]})`,
    `ALTER TABLE ${table(v["table"])} ENABLE ROW LEVEL SECURITY`,
  ]);
}

function newMask() {
  const fields: Field[] = [{ name: "column", label: "Column", required: true }, { name: "mask", label: "Mask", required: true, initial: "HASH", hint: "HASH, NULL, TRUNCATE 3, or an expression in parentheses" }];
  actBySql({ title: "New column mask", text: "The selected roles see masked values instead of the column's values. Predicates also use the masked values.", fields: [...common, ...fields], verb: "Create" }, (v) => [
    `CREATE MASK ${name(v["name"])} ON ${table(v["table"])} (${name(v["column"])}) TO ${roles(v["roles"])} AS ${v["mask"]}`,
  ]);
}

function remove(p: PolicyDoc) {
  const more = p.mask || p.restrictive;
  actBySql({ title: `Drop ${p.name}`, text: more ? "The affected roles will be able to see more data." : "The affected roles lose access to rows that no other policy allows.", verb: "Drop" }, () => [`DROP ${p.mask ? "MASK" : "POLICY"} ${name(p.name)} ON ${table(p.table)}`]);
}
