import { query, userQueryOptions } from "../api/rows";
import { invalidateTables } from "../lib/catalog";
import { act, type Action } from "./dialog";
import type { Values } from "./form";

/** Opens a form, previews the SQL statements built from it, and runs them in order. It calls `done` if all succeed. */
export function actBySql(action: Omit<Action, "preview" | "run">, statements: (v: Values) => string[], done?: () => void) {
  act({
    ...action,
    preview: async (v) => <pre>{statements(v).join(";\n")}</pre>,
    run: async (v) => {
      const notices: string[] = [];
      for (const sql of statements(v)) {
        const result = await query("/sql", { body: { sql, queryOptions: userQueryOptions }, maxRows: 1 });
        notices.push(...(result.end?.warnings ?? []));
      }
      invalidateTables();
      done?.();
      return notices.join("\n");
    },
  });
}
