import { loadViewDefinition } from "../../lib/catalog";
import { useData } from "../../lib/data";
import { tableIdentifier } from "../../lib/sql";
import { Card } from "../../ui/page";

/** Shows the query of a view or materialized view. */
export function ViewDefinition(p: { name: string }) {
  const resource = useData(`view ${p.name}`, () => loadViewDefinition(tableIdentifier(p.name)));
  return <Card title="View definition" resource={resource}>{resource.data && <pre tabIndex={0}>{resource.data}</pre>}</Card>;
}
