// Endpoints are SQL functions that brokers serve at a GET URL.
import { query, type Rows, userQueryOptions } from "../api/rows";
import { identifier, literal, tableIdentifier } from "./sql";

export interface Endpoint {
  /** The name in the URL, which includes the schema unless that is public. */
  name: string;
  parameters: string;
  cacheTime: string;
  description: string;
  /** A CREATE OR REPLACE FUNCTION statement. */
  definition: string;
  /** The quoted name and the parameter types, which identify the function in SQL. */
  signature: string;
}

const endpointsQuery = `SELECT nspname, proname, pg_get_function_arguments(p.oid), pg_get_function_identity_arguments(p.oid),
    array_to_string(proconfig, ','), obj_description(p.oid, 'pg_proc'), pg_get_functiondef(p.oid)
  FROM pg_proc p JOIN pg_namespace n ON n.oid = pronamespace
  WHERE 'endpoint.published=on' = ANY (proconfig) AND has_function_privilege(p.oid, 'EXECUTE') ORDER BY 1, 2`;

/** Returns the endpoints that the user may call. */
export async function loadEndpoints(): Promise<Endpoint[]> {
  const { rows } = await query("/sql", { body: { sql: endpointsQuery, queryOptions: userQueryOptions }, maxRows: 50_000 });
  return (rows as string[][]).map(([schema, name, parameters, types, settings, description, definition]) => ({
    name: schema === "public" ? name! : `${schema}.${name}`,
    parameters: parameters ?? "",
    cacheTime: /endpoint\.cache_time=([^,]*)/.exec(settings!)?.[1] ?? "",
    description: description ?? "",
    definition: definition ?? "",
    signature: `${identifier(schema!)}.${identifier(name!)}(${types ?? ""})`,
  }));
}

/** Returns the statement that publishes a query with the given result columns. */
export function publishSql(e: Pick<Endpoint, "name" | "parameters" | "cacheTime">, sql: string, result: Pick<Rows, "names" | "sqlTypes">): string {
  let quote = "$$";
  for (let i = 1; sql.includes(quote); i++) quote = `$q${i}$`;
  return [
    `CREATE FUNCTION ${tableIdentifier(e.name)}(${e.parameters})`,
    `RETURNS TABLE (${result.names.map((name, i) => `${identifier(name)} ${result.sqlTypes![i]}`).join(", ")})`,
    "LANGUAGE sql",
    "SET endpoint.published = on",
    ...(e.cacheTime ? [`SET endpoint.cache_time = ${literal(e.cacheTime)}`] : []),
    `AS ${quote}\n${sql.trim()}\n${quote}`,
  ].join("\n");
}
