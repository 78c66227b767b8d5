import { loadRefreshStatus, loadViewDefinition } from "../../lib/catalog";
import { useData } from "../../lib/data";
import { tableIdentifier } from "../../lib/sql";
import { ErrorAlert } from "../../ui/error";
import { Card, Facts } from "../../ui/page";

/** Shows the query of a view or materialized view. */
export function ViewDefinition(p: { name: string }) {
  const resource = useData(`view ${p.name}`, () => loadViewDefinition(tableIdentifier(p.name)));
  return <Card title="View definition" resource={resource}>{resource.data && <pre tabIndex={0}>{resource.data}</pre>}</Card>;
}

/** Shows how a materialized view is kept up to date, and why that last failed. */
export function RefreshStatus(p: { name: string }) {
  const resource = useData(`refresh ${p.name}`, () => loadRefreshStatus(p.name), 10_000);
  const { refresh, retention, refreshedAt, error } = resource.data ?? {};
  const facts: [string, string | undefined][] = [["Mode", refresh], ["Retention", retention], [refresh === "live" ? "Rows last frozen" : "Last refresh", refreshedAt]];
  return (
    <Card title="Refresh" resource={resource}>
      {error && <ErrorAlert error={error} what="The last update failed." />}
      <Facts items={facts.filter(([, value]) => value)} />
    </Card>
  );
}
