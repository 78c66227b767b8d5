import { call } from "../../api/client";
import { useCall } from "../../lib/data";
import { act } from "../../ui/dialog";
import { Card, Empty, Loading } from "../../ui/page";
import { Table } from "../../ui/table";

export function Settings() {
  const resource = useCall("GET /cluster/configs", {}, 15000);
  return (
    <Card title="Cluster settings" resource={resource} actions={<button type="button" onClick={() => change("", "")}>Add setting…</button>}>
      {!resource.data && !resource.error && <Loading />}
      {resource.data && (
        <Table
          label="settings"
          rows={Object.entries(resource.data)}
          rowKey={([k]) => k}
          sort="name"
          empty={<Empty title="All settings have their default values" />}
          columns={[
            { id: "name", head: "Setting", value: ([k]) => k },
            { id: "value", head: "Value", value: ([, v]) => v, cell: ([, v]) => <code>{v}</code> },
            {
              id: "do", head: "", value: () => "",
              cell: ([k, v]) => (
                <>
                  <button type="button" class="small" onClick={() => change(k, v)}>Edit…</button> <button type="button" class="small" onClick={() => reset(k)}>Reset…</button>
                </>
              ),
            },
          ]}
        />
      )}
    </Card>
  );
}

function change(name: string, value: string) {
  act({
    title: name ? `Edit ${name}` : "Add setting",
    fields: [...(name ? [] : [{ name: "name", label: "Setting", required: true }]), { name: "value", label: "Value", initial: value, required: true }],
    verb: "Save",
    run: async (v) => (await call("POST /cluster/configs", {}, { body: { [name || v["name"]!]: v["value"] } })).status,
  });
}

function reset(name: string) {
  act({ title: `Reset ${name} to its default`, verb: "Reset", run: async () => (await call("DELETE /cluster/configs/{name}", { name })).status });
}
