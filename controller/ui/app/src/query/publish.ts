import type { Rows } from "../api/rows";
import { publishSql } from "../lib/endpoints";
import { navigate, url } from "../lib/router";
import { actBySql } from "../ui/sqlaction";

/** Offers to publish a query as an endpoint. The query's result determines the endpoint's columns. */
export function publishEndpoint(sql: string, result: Rows) {
  actBySql(
    {
      title: "Publish as endpoint",
      text: "Brokers serve the query at a GET URL. Callers need credentials, and see only what their privileges and row policies allow.",
      fields: [
        { name: "name", label: "Name", required: true, placeholder: "top_paths" },
        { name: "parameters", label: "Parameters", placeholder: "since timestamptz, max_rows int DEFAULT 10", hint: "Choose names that differ from the column names" },
        { name: "query", label: "Query", kind: "area", required: true, initial: sql, hint: "Replace constants with parameter names, and keep the result columns" },
        { name: "cache", label: "Cache time", kind: "select", options: [["", "No cache"], ["5s", "5 seconds"], ["30s", "30 seconds"], ["300s", "5 minutes"], ["1h", "1 hour"]] },
      ],
      verb: "Publish",
    },
    (v) => [publishSql({ name: v["name"]!.trim(), parameters: v["parameters"]!, cacheTime: v["cache"]! }, v["query"]!, result)],
    () => navigate(url("endpoints")),
  );
}
