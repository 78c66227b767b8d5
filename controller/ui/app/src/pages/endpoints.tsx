import { useData } from "../lib/data";
import { type Endpoint, loadEndpoints } from "../lib/endpoints";
import { url } from "../lib/router";
import { queryLink } from "../lib/sql";
import { Empty, Loading, Note, Page } from "../ui/page";
import { actBySql } from "../ui/sqlaction";
import { Table } from "../ui/table";

export default function EndpointsPage() {
  const resource = useData("endpoints", loadEndpoints, 30_000);
  return (
    <Page title="Endpoints" docs="querying/endpoints" resource={resource}>
      <Note text="Send GET requests to a broker's HTTP port (8099 by default). Brokers describe all endpoints at /v1/openapi.json." />
      {resource.data ? (
        <Table
          label="endpoints"
          rows={resource.data}
          rowKey={(e) => e.signature}
          empty={<Empty icon="endpoint" title="No endpoints yet">Run a query, then choose “Publish as endpoint”. <a class="button primary" href={url("query")}>Open the editor</a></Empty>}
          columns={[
            { id: "path", head: "Path", value: pathOf, cell: (e) => <code>{pathOf(e)}</code> },
            { id: "parameters", head: "Parameters", value: (e) => e.parameters, cell: (e) => <span title={e.parameters}>{e.parameters}</span> },
            { id: "cache", head: "Cache time", value: (e) => e.cacheTime || "None" },
            { id: "description", head: "Description", value: (e) => e.description },
            {
              id: "actions", head: "Actions", unsorted: true, width: 20, value: () => "",
              cell: (e) => (
                <>
                  <a href={queryLink(e.definition)}>Edit SQL</a>{" "}
                  <button type="button" class="small" onClick={() => dropEndpoint(e)}>Drop…</button>
                </>
              ),
            },
          ]}
        />
      ) : !resource.error && <Loading />}
    </Page>
  );
}

function pathOf(e: Endpoint): string {
  return `/v1/endpoints/${encodeURIComponent(e.name)}`;
}

function dropEndpoint(e: Endpoint) {
  actBySql({ title: `Drop ${e.name}`, text: "The function is dropped, and calls to its URL fail.", verb: "Drop", danger: true }, () => [`DROP FUNCTION ${e.signature}`]);
}
