import type { Combined, SchemaDoc } from "../api/schema";
import { type Column, columnsOf, indexKinds, sqlTypes, configuredIndexes } from "../lib/definition";
import { Card } from "../ui/page";
import { Table } from "../ui/table";

type Config = { segmentsConfig?: { timeColumnName?: string }; tableIndexConfig?: { sortedColumn?: string[] } };

/** Shows the columns of a draft table definition, unless the draft is invalid. */
export function SuggestedColumns(p: { text: string; change: (text: string) => void }) {
  let doc: Combined, columns: Column[], indexes: ReturnType<typeof configuredIndexes>;
  try {
    doc = JSON.parse(p.text) as Combined;
    columns = columnsOf(doc.schema as SchemaDoc).filter((c) => typeof c.field.name === "string");
    indexes = configuredIndexes(doc);
  } catch {
    return null;
  }
  const config = (doc.realtime ?? doc.offline ?? {}) as Config;
  const retype = (c: Column, type: string) => {
    c.field.dataType = type;
    p.change(JSON.stringify(doc, null, 2));
  };
  const indexesOf = (name: string) => [...(config.tableIndexConfig?.sortedColumn?.includes?.(name) ? ["sorted"] : []), ...(indexes[name] ?? []).map((k) => indexKinds[k].text)].join(", ");
  const use = (c: Column) => [c.field.name === config.segmentsConfig?.timeColumnName && "time column", c.field.format !== "TIMESTAMP" && c.field.format, c.field.singleValueField === false && "array"].filter(Boolean).join(", ");
  return (
    <Card title="Columns">
      <Table label="columns" rows={columns} rowKey={(_, i) => i} empty={null}
        columns={[
          { id: "name", head: "Column", value: (c) => c.field.name },
          { id: "type", head: "Type", value: (c) => c.field.dataType, cell: (c) => (c.kind === "time" ? (sqlTypes[c.field.dataType] ?? c.field.dataType) : <TypeSelect column={c} change={retype} />) },
          { id: "use", head: "Notes", value: use },
          { id: "indexes", head: "Indexes", value: (c) => indexesOf(c.field.name) },
        ]} />
    </Card>
  );
}

function TypeSelect(p: { column: Column; change: (c: Column, type: string) => void }) {
  const { name, dataType } = p.column.field;
  return (
    <select class="small" aria-label={`Type of ${name}`} value={dataType} onChange={(e) => p.change(p.column, e.currentTarget.value)}>
      {Object.entries({ [dataType]: dataType, ...sqlTypes }).map(([value, text]) => <option key={value} value={value}>{text}</option>)}
    </select>
  );
}
