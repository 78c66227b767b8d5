import type { Combined, SchemaDoc } from "../../api/schema";
import { useCall, useData } from "../../lib/data";
import { columnsOf, definitionOf, type IndexKind, indexKinds, updateDefinition, sqlTypeOf, configuredIndexes, withIndex } from "../../lib/definition";
import { Diff } from "../../ui/diff";
import { act } from "../../ui/dialog";
import { Card, Empty, Loading, Progress } from "../../ui/page";
import { Table } from "../../ui/table";
import { addColumn, dropColumn, editColumn } from "./altercolumn";
import { JsonPaths } from "./jsonpaths";

export function Columns(p: { name: string }) {
  const definition = useData(`definition ${p.name}`, () => definitionOf(p.name));
  const built = useCall("GET /tables/{table}/indexes", { table: p.name }, 5000);
  const doc = definition.data;
  if (!doc) return <Card title="Columns" resource={definition}>{!definition.error && <Loading />}</Card>;
  const configured = configuredIndexes(doc);
  const counts = built.data?.columnToIndexesCount ?? {};
  const all = built.data?.totalOnlineSegments ?? 0;
  const hasJson = columnsOf(doc.schema as SchemaDoc).some((c) => /^jsonb?$/i.test(sqlTypeOf(c.field)));
  const columns = (
    <Card title="Columns and indexes" hint="New indexes are built in the background" resource={built} actions={<button type="button" onClick={() => addColumn(p.name)}>Add column…</button>}>
      <Table
        label="columns"
        rows={columnsOf(doc.schema as SchemaDoc)}
        rowKey={(c) => c.field.name}
        empty={<Empty title="This table has no columns" />}
        columns={[
          { id: "name", head: "Column", value: (c) => c.field.name },
          { id: "type", head: "Type", value: (c) => sqlTypeOf(c.field) },
          { id: "kind", head: "Role", value: (c) => c.kind, facet: true },
          {
            id: "indexes", head: "Indexes", value: (c) => (configured[c.field.name] ?? []).join(" "),
            cell: (c) => (configured[c.field.name] ?? []).map((k) => <Index key={k} table={p.name} doc={doc} column={c.field.name} kind={k} done={counts[c.field.name]?.[k] ?? 0} all={all} />),
          },
          {
            id: "actions", head: "", right: true, value: () => "",
            cell: (c) => (
              <>
                <button type="button" class="small" onClick={() => add(p.name, doc, c.field.name, configured[c.field.name] ?? [])}>Add index…</button>{" "}
                <button type="button" class="small" onClick={() => editColumn(p.name, c.field)}>Edit…</button>{" "}
                <button type="button" class="small" onClick={() => dropColumn(p.name, c.field.name)}>Drop…</button>
              </>
            ),
          },
        ]}
      />
    </Card>
  );
  return <>{columns}{hasJson && <JsonPaths name={p.name} />}</>;
}

function Index(p: { table: string; doc: Combined; column: string; kind: IndexKind; done: number; all: number }) {
  const text = indexKinds[p.kind].text;
  return (
    <span class="chip">
      {text} {p.done < p.all && <Progress done={p.done} total={p.all} label={`${text} index on ${p.column}`} />}
      <button type="button" class="plain" aria-label={`Drop the ${text} index on ${p.column}`} title="Drop index" onClick={() => change(p.table, p.doc, p.column, p.kind, false)}>×</button>
    </span>
  );
}

function add(table: string, doc: Combined, column: string, has: IndexKind[]) {
  const free = (Object.keys(indexKinds) as IndexKind[]).filter((k) => !has.includes(k));
  act({
    title: `Add an index on ${column}`,
    fields: [{ name: "kind", label: "Index type", kind: "select", options: free.map((k) => [k, `${indexKinds[k].text}: ${indexKinds[k].use}`]) }],
    preview: async (v) => preview(table, withIndex(doc, column, v["kind"] as IndexKind, true)),
    verb: "Add",
    run: async (v) => {
      await updateDefinition(table, withIndex(await definitionOf(table), column, v["kind"] as IndexKind, true));
      return `Building the index on ${column}.`;
    },
  });
}

async function preview(table: string, doc: Combined) {
  const plan = await updateDefinition(table, doc, { dryRun: true });
  return <Diff differences={plan.differences} warnings={plan.warnings} />;
}

function change(table: string, doc: Combined, column: string, kind: IndexKind, on: boolean) {
  act({
    title: `Drop the ${indexKinds[kind].text} index on ${column}`,
    text: "Query results do not change, but queries that use this index may become slower.",
    preview: () => preview(table, withIndex(doc, column, kind, on)),
    verb: "Drop",
    run: async () => {
      await updateDefinition(table, withIndex(await definitionOf(table), column, kind, on));
      return "Index dropped.";
    },
  });
}
