import { call } from "../../api/client";
import { useCall } from "../../lib/data";
import { navigate, url } from "../../lib/router";
import { nameOf } from "../../query/save";
import { act } from "../../ui/dialog";
import { Card, Empty, Loading, Page } from "../../ui/page";
import { Table } from "../../ui/table";

const make = () =>
  act({
    title: "New dashboard",
    fields: [{ name: "title", label: "Title", required: true }],
    verb: "Create",
    run: async (v) => {
      const dashboard = nameOf(v["title"]!);
      await call("PUT /v1/dashboards/{dashboard}", { dashboard, version: 0 }, { body: { title: v["title"], filters: [], panels: [] } });
      navigate(url("dashboards", dashboard, "edit"));
    },
  });

export default function DashboardsPage() {
  const list = useCall("GET /v1/dashboards", {}, 30_000);
  return (
    <Page title="Dashboards" docs="querying/dashboards" resource={list} actions={<button type="button" class="primary" onClick={make}>New dashboard</button>}>
      {!list.data ? !list.error && <Loading /> : (
        <Card>
          <Table label="dashboards" rows={list.data.dashboards} rowKey={(d) => d.name} sort="title"
            empty={<Empty icon="dashboard" title="No dashboards yet">Create a dashboard here, or add a result from the <a href={url("query")}>Query</a> page.</Empty>}
            columns={[
              { id: "title", head: "Dashboard", value: (d) => d.title || d.name, cell: (d) => <a href={url("dashboards", d.name)}>{d.title || d.name}</a> },
              { id: "panels", head: "Panels", right: true, value: (d) => d.panels },
              { id: "owner", head: "Owner", value: (d) => d.owner, facet: true },
            ]} />
        </Card>
      )}
    </Page>
  );
}
