import { useData } from "../../lib/data";
import { configsOf, definitionOf, updateDefinition, type Retention, retentionOf, retentionText, type TableType, timeColumnOf, withRetention } from "../../lib/definition";
import { act } from "../../ui/dialog";
import { Diff } from "../../ui/diff";
import type { Values } from "../../ui/form";
import { Card } from "../../ui/page";

/**
 * Shows and edits the retention period. A hybrid table has separate OFFLINE and REALTIME periods.
 */
export function RetentionCard(p: { name: string }) {
  const doc = useData(`definition ${p.name}`, () => definitionOf(p.name)).data;
  if (!doc) return null;
  const configs = configsOf(doc);
  return (
    <Card title="Retention">
      {configs.map(([type, config]) => {
        const [retention, column] = [retentionOf(config), timeColumnOf(config)];
        return (
          <p key={type} data-retention={type}>
            {configs.length > 1 && <b>{type.toUpperCase()}: </b>}
            {retention ? `Rows expire after ${retentionText(retention)}, based on ${column ? `the time column “${column}”` : "their arrival time"}.` : "Rows are kept indefinitely."}{" "}
            <button type="button" class="small" onClick={() => editRetention(p.name, type, retention)}>Edit retention…</button>
          </p>
        );
      })}
    </Card>
  );
}

function editRetention(table: string, type: TableType, current: Retention | undefined) {
  const changed = async (v: Values) => {
    if (v["expire"] && !/^[1-9]\d*$/.test(v["period"]!)) throw new Error("The retention period must be a positive integer.");
    return withRetention(await definitionOf(table), type, v["expire"] ? { value: v["period"]!, unit: v["unit"]! } : undefined);
  };
  const units = [...new Set(["DAYS", "HOURS", "MINUTES", current?.unit ?? "DAYS"])];
  act({
    title: `Edit retention of ${table}`,
    text: "A segment is permanently deleted once its newest row is older than the retention period. The change also applies to existing data.",
    fields: [
      { name: "expire", label: "Delete old rows automatically", kind: "switch", initial: "true" },
      { name: "period", label: "Retention period", kind: "number", required: true, initial: current?.value ?? "", when: (v) => !!v["expire"] },
      { name: "unit", label: "Unit", kind: "select", options: units.map((u) => [u, u.toLowerCase()]), initial: current?.unit ?? "DAYS", when: (v) => !!v["expire"] },
    ],
    preview: async (v) => {
      const plan = await updateDefinition(table, await changed(v), { dryRun: true });
      return <Diff differences={plan.differences} warnings={plan.warnings} />;
    },
    verb: "Apply",
    run: async (v) => {
      await updateDefinition(table, await changed(v));
      return "Retention updated.";
    },
  });
}
