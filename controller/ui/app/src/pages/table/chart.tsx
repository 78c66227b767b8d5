import type { SchemaDoc } from "../../api/schema";
import { chartSql, timeExpression } from "../../lib/chartsql";
import { columnsOf, definitionOf } from "../../lib/definition";
import { navigate } from "../../lib/router";
import { queryLink, runWhenOpened } from "../../lib/sql";
import { act } from "../../ui/dialog";
import { toast } from "../../ui/toast";

const numeric = new Set(["INT", "LONG", "FLOAT", "DOUBLE", "BIG_DECIMAL"]);

/** Prompts for chart settings and runs the generated SQL on the query page. */
export async function chart(table: string) {
  const doc = await definitionOf(table).catch((e: Error) => void toast(e.message, true));
  if (!doc) return;
  const all = columnsOf(doc.schema as SchemaDoc).filter((c) => c.field.singleValueField !== false);
  const numbers = all.filter((c) => c.kind !== "time" && numeric.has(c.field.dataType)).map((c) => c.field.name);
  const groups = all.map((c) => c.field).filter((f) => !["JSON", "JSONB", "BYTES"].includes(f.dataType));
  const by = (v: Record<string, string>) => groups.find((f) => f.name === v["by"])!;
  if (groups.length === 0) return void toast("This table has no column to group by.", true);
  const measures: [string, string][] = [["count", "Row count"], ["sum", "Sum"], ["avg", "Average"], ["min", "Minimum"], ["max", "Maximum"]];
  act({
    title: `Chart ${table}`,
    fields: [
      { name: "measure", label: "Aggregate", kind: "select", options: numbers.length > 0 ? measures : measures.slice(0, 1) },
      { name: "of", label: "Column", kind: "select", options: numbers, when: (v) => v["measure"] !== "count" },
      { name: "by", label: "Group by", kind: "select", options: groups.map((f) => f.name) },
      { name: "per", label: "Time bucket", kind: "select", options: ["second", "minute", "hour", "day", "month"], initial: "minute", when: (v) => timeExpression(by(v)) !== undefined },
    ],
    verb: "Run",
    run: async (v) => {
      const sql = chartSql({ table, measure: v["measure"]!, measureColumn: v["of"], by: by(v), per: v["per"]! });
      runWhenOpened(sql);
      navigate(queryLink(sql));
    },
  });
}
