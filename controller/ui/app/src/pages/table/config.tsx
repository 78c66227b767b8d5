import { useState } from "preact/hooks";
import { call } from "../../api/client";
import { refreshAll, useCall, useData } from "../../lib/data";
import { definitionOf, updateDefinition } from "../../lib/definition";
import { millis } from "../../lib/format";
import { navigate, url } from "../../lib/router";
import { Diff } from "../../ui/diff";
import { act } from "../../ui/dialog";
import { Editor } from "../../ui/editor";
import { ErrorAlert } from "../../ui/error";
import { Card, Empty, Loading } from "../../ui/page";
import { Table } from "../../ui/table";
import { RetentionCard } from "./retention";

export function Config(p: { name: string }) {
  return (
    <>
      <RetentionCard name={p.name} />
      <Definition name={p.name} />
      <Versions name={p.name} />
      <Card title="Delete table">
        <p>
          Delete this table, including its rows, segments and schema. <button type="button" class="danger" onClick={() => remove(p.name)}>Delete…</button>
        </p>
      </Card>
    </>
  );
}

/** The definition editor. The draft survives errors, navigation and reloads. */
function Definition(p: { name: string }) {
  const resource = useData(`definition ${p.name}`, () => definitionOf(p.name));
  const key = `alluvium.draft.${p.name}`;
  const [draft, setDraft] = useState(() => sessionStorage.getItem(key));
  const [error, setError] = useState<Error>();
  const now = resource.data && JSON.stringify(resource.data, null, 2);
  // Save synchronously, because the user may leave before the next frame.
  const saveDraft = (text: string | null) => {
    text === null ? sessionStorage.removeItem(key) : sessionStorage.setItem(key, text);
    setDraft(text);
  };
  if (!now) return <Card title="Schema and config" resource={resource}>{!resource.error && <Loading />}</Card>;
  const text = draft ?? now;
  const changed = draft !== null && draft !== now;

  const check = async () => {
    setError(undefined);
    try {
      JSON.parse(text);
      const plan = await updateDefinition(p.name, text, { dryRun: true, force: true });
      act({
        title: `Review changes to ${p.name}`,
        text: "The table stays online. Changes apply to new segments immediately, and indexes on existing segments are rebuilt in the background.",
        preview: async () => <Diff differences={plan.differences} warnings={plan.warnings} />,
        verb: "Apply",
        run: async () => {
          const done = await updateDefinition(p.name, text, { force: true });
          saveDraft(null);
          return `Updated ${p.name} to version ${done.to}.`;
        },
      });
    } catch (e) {
      setError(e as Error);
    }
  };

  return (
    <Card
      title="Schema and config"
      hint={changed ? "Unsaved changes" : "Edit the JSON, then review and apply your changes"}
      resource={resource}
      actions={
        <>
          {changed && <button type="button" onClick={() => { saveDraft(null); setError(undefined); }}>Discard</button>}
          <button type="button" class="primary" disabled={!changed} onClick={() => void check()}>Review changes</button>
        </>
      }
    >
      <ErrorAlert error={error} what="The table definition was rejected." />
      <Editor label="Schema and config" language="json" value={text} change={(v) => saveDraft(v === now ? null : v)} />
    </Card>
  );
}

function Versions(p: { name: string }) {
  const resource = useCall("GET /v1/tables/{table}/versions", { table: p.name }, 15000);
  const current = resource.data?.current;
  return (
    <Card title="Versions" resource={resource}>
      {resource.data && (
        <Table
          label="versions"
          rows={resource.data.versions}
          rowKey={(v) => v.version}
          sort="-version"
          empty={<Empty title="No versions" />}
          columns={[
            { id: "version", head: "Version", value: (v) => v.version, cell: (v) => (v.version === current ? <b>{v.version} (current)</b> : v.version) },
            { id: "time", head: "Time", value: (v) => v.timeMillis, cell: (v) => millis(v.timeMillis) },
            { id: "user", head: "User", value: (v) => v.user || "system" },
            { id: "change", head: "Change", value: (v) => v.change },
            {
              id: "back", head: "", value: () => "",
              cell: (v) => v.version !== current && <button type="button" class="small" onClick={() => rollback(p.name, v.version)}>Roll back…</button>,
            },
          ]}
        />
      )}
    </Card>
  );
}

function rollback(table: string, version: number) {
  act({
    title: `Roll back ${table} to version ${version}`,
    text: "The rollback creates a new version. Columns dropped since that version are restored with their data, and columns added since then are dropped.",
    preview: async () => {
      const plan = await call("POST /v1/tables/{table}/rollback", { table, version, dryRun: true });
      return <Diff differences={plan.differences} warnings={plan.warnings} />;
    },
    verb: "Roll back",
    run: async () => `Updated ${table} to version ${(await call("POST /v1/tables/{table}/rollback", { table, version })).to}.`,
  });
}

function remove(table: string) {
  act({
    title: `Delete ${table}`,
    text: "All rows in this table will be deleted. UNDROP TABLE can bring them back within the restore window.",
    verb: "Delete table",
    danger: true,
    sure: table,
    run: async () => {
      const done = await call("DELETE /tableConfigs/{table}", { table });
      navigate(url("tables"));
      refreshAll();
      return done.status;
    },
  });
}
