import { call } from "../../api/client";
import { useCall } from "../../lib/data";
import { act } from "../../ui/dialog";
import type { Field } from "../../ui/form";
import { Card, Empty, Loading, State } from "../../ui/page";
import { Table } from "../../ui/table";

const prefix = "alluvium.scale.schedule.";

/** Serializes form values as a schedule setting. */
export function scheduleText(v: Record<string, string>): string {
  return ["role", "tenant", "replicas", "cron", "zone", "for", "lead"].filter((k) => v[k]).map((k) => `${k}=${v[k]}`).join("; ");
}

/** Parses a schedule setting into form values. */
export function scheduleValues(text: string): Record<string, string> {
  const parts = text.split(";").filter((part) => part.includes("="));
  return Object.fromEntries(parts.map((part) => [part.slice(0, part.indexOf("=")).trim(), part.slice(part.indexOf("=") + 1).trim()]));
}

export function Scaling() {
  const resource = useCall("GET /v1/scale", {}, 10000);
  return (
    <>
      <Card title="Scaling recommendations" hint="Autoscalers can read these from /v1/scale" resource={resource}>
        {!resource.data && !resource.error && <Loading />}
        {resource.data && (
          <Table
            label="groups"
            rows={resource.data.groups}
            rowKey={(g) => `${g.role} ${g.tenant}`}
            empty={<Empty title="No instance groups yet" />}
            columns={[
              { id: "role", head: "Component", value: (g) => g.role.toLowerCase() },
              { id: "tenant", head: "Tenant", value: (g) => g.tenant },
              { id: "current", head: "Current", right: true, value: (g) => g.current },
              { id: "desired", head: "Desired", right: true, value: (g) => g.desired, cell: (g) => (g.desired === g.current ? g.desired : <State value={String(g.desired)} tone="warn" />) },
              { id: "why", head: "Reason", wrap: true, value: (g) => g.reasons.map((r) => r.text).join("; "), cell: (g) => <span title={g.reasons.map((r) => `${r.signal}: ${r.text}`).join("\n")}>{g.reasons.map((r) => r.text).join("; ")}</span> },
            ]}
          />
        )}
      </Card>
      <Schedules />
    </>
  );
}

function Schedules() {
  const resource = useCall("GET /cluster/configs", {}, 15000);
  const rows = Object.entries(resource.data ?? {}).filter(([k]) => k.startsWith(prefix));
  return (
    <Card title="Schedules" hint="Scale out ahead of predictable peaks" resource={resource} actions={<button type="button" onClick={() => edit()}>Add schedule…</button>}>
      {resource.data && (
        <Table
          label="schedules"
          rows={rows}
          rowKey={([k]) => k}
          empty={<Empty title="No schedules">A schedule adds replicas during a recurring period, such as business hours.</Empty>}
          columns={[
            { id: "name", head: "Name", value: ([k]) => k.slice(prefix.length) },
            { id: "value", head: "Schedule", value: ([, v]) => v },
            {
              id: "do", head: "", value: () => "",
              cell: ([k, v]) => (
                <>
                  <button type="button" class="small" onClick={() => edit(k.slice(prefix.length), v)}>Edit…</button> <button type="button" class="small" onClick={() => drop(k)}>Delete…</button>
                </>
              ),
            },
          ]}
        />
      )}
    </Card>
  );
}

const fields: Field[] = [
  { name: "role", label: "Component", kind: "select", options: ["server", "broker", "minion"] },
  { name: "tenant", label: "Tenant", placeholder: "all" },
  { name: "replicas", label: "Replicas", kind: "number", required: true },
  { name: "cron", label: "Start time", required: true, placeholder: "45 8 * * 1-5", hint: "Cron expression: minute, hour, day, month, day of week" },
  { name: "zone", label: "Time zone", placeholder: "Europe/Zurich" },
  { name: "for", label: "Duration", required: true, placeholder: "2h" },
  { name: "lead", label: "Lead time", placeholder: "10m" },
];

/** Edits the named schedule, or adds one. */
function edit(name?: string, text = "") {
  const now = scheduleValues(text);
  const filled = fields.map((f) => (now[f.name] ? { ...f, initial: now[f.name]! } : f));
  act({
    title: name ? `Edit schedule ${name}` : "Add schedule",
    fields: name ? filled : [{ name: "name", label: "Name", required: true, placeholder: "opening" }, ...filled],
    verb: name ? "Save" : "Add",
    run: async (v) => (await call("POST /cluster/configs", {}, { body: { [prefix + (name ?? v["name"])]: scheduleText(v) } })).status,
  });
}

function drop(key: string) {
  act({ title: `Delete schedule ${key.slice(prefix.length)}`, verb: "Delete", run: async () => (await call("DELETE /cluster/configs/{name}", { name: key })).status });
}
