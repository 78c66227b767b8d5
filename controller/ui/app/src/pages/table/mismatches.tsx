import { useData } from "../../lib/data";
import { literal, rowsOf } from "../../lib/sql";
import { Card, Facts } from "../../ui/page";

const kinds = [
  ["column without values", "Columns that have never received a value"],
  ["field without column", "Record fields that match no column"],
] as const;

const shownNames = 20;

/**
 * Lists record fields that match no column, and columns that never received a value. Renders
 * nothing if there are none.
 */
export function Mismatches(p: { name: string }) {
  const text = `SELECT kind, name FROM system.ingestion_mismatches WHERE table_name = ${literal(p.name)} ORDER BY name LIMIT 10000`;
  const rows = useData(text, () => rowsOf(text), 10000).data ?? [];
  const items = kinds.flatMap(([kind, label]): [string, string][] => {
    const names = rows.filter((r) => r["kind"] === kind).map((r) => String(r["name"]));
    const more = names.length > shownNames ? ` and ${names.length - shownNames} more` : "";
    return names.length ? [[label, names.slice(0, shownNames).join(", ") + more]] : [];
  });
  if (items.length === 0) return null;
  return (
    <Card title="Unmatched fields and columns" hint="Unmatched fields are not stored. If this is unexpected, check the column names">
      <Facts items={items} />
    </Card>
  );
}
