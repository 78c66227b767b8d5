// Forms that add, change and drop columns with ALTER TABLE.
import type { FieldDoc } from "../../api/schema";
import { sqlTypeOf } from "../../lib/definition";
import { identifier, literal, tableIdentifier } from "../../lib/sql";
import { actBySql } from "../../ui/sqlaction";

const commonTypes = ["text", "integer", "bigint", "real", "double precision", "numeric", "boolean", "date", "timestamp", "timestamptz", "jsonb", "uuid", "bytea", "text[]", "bigint[]"];

const alter = (table: string, action: string) => `ALTER TABLE ${tableIdentifier(table)} ${action}`;

export function addColumn(table: string) {
  actBySql(
    {
      title: `Add a column to ${table}`,
      fields: [
        { name: "columnName", label: "Column name", required: true },
        { name: "columnType", label: "Data type", kind: "select", options: commonTypes },
        { name: "columnDefault", label: "Default value (optional)", hint: "Without a default, existing rows contain NULL. In a stream table, the default applies only to new rows." },
      ],
      verb: "Add column",
    },
    (v) => [alter(table, `ADD COLUMN ${identifier(v["columnName"]!.trim())} ${v["columnType"]}${v["columnDefault"] ? ` DEFAULT ${literal(v["columnDefault"])}` : ""}`)],
  );
}

export function editColumn(table: string, field: FieldDoc) {
  const [column, type] = [identifier(field.name), sqlTypeOf(field)];
  actBySql(
    {
      title: `Edit column ${field.name}`,
      fields: [
        { name: "columnName", label: "Column name", required: true, initial: field.name },
        { name: "columnType", label: "Data type", kind: "select", options: [...new Set([type, ...commonTypes])], hint: "Widening a numeric type is immediate. Other changes rewrite the table and are not supported for stream tables." },
      ],
      verb: "Apply",
    },
    (v) => {
      const name = v["columnName"]!.trim();
      const actions = [
        ...(v["columnType"] === type ? [] : [`ALTER COLUMN ${column} TYPE ${v["columnType"]}`]),
        ...(name === field.name ? [] : [`RENAME COLUMN ${column} TO ${identifier(name)}`]),
      ];
      if (actions.length === 0) throw new Error("Nothing was changed.");
      return actions.map((a) => alter(table, a));
    },
  );
}

export function dropColumn(table: string, column: string) {
  actBySql(
    { title: `Drop column ${column}`, text: "Queries and dashboards that use this column will fail.", verb: "Drop column", danger: true },
    () => [alter(table, `DROP COLUMN ${identifier(column)}`)],
  );
}
