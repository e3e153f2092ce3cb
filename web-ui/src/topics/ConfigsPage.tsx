// The Configuration tab of a topic. A key's editor opens below its row.
import { useQuery } from "@tanstack/react-query";
import { getRouteApi } from "@tanstack/react-router";
import { ofTopic } from "../access/identity";
import { Needs } from "../access/Needs";
import { Check, Find } from "../parts/Controls";
import { Section } from "../parts/Head";
import { Marked } from "../parts/Mark";
import { Empty, QueryState } from "../parts/Notice";
import { type Column, Rows, sortRows } from "../parts/Rows";
import { withCode } from "../parts/Todo";
import { ConfigEditor } from "./ConfigEditor";
import { type Config, isOverride, readableValue } from "./configs";
import { DeleteTopic } from "./DeleteTopic";
import { configsQuery } from "./queries";
import type { ConfigsSearch } from "./search";

const route = getRouteApi("/topics/$topic/configs");

/** These come first. The order does not depend on the values, so a row stays in place when it is saved. */
const COMMON_KEYS = ["retention.ms", "retention.bytes", "cleanup.policy", "min.insync.replicas", "max.message.bytes"];

const COLUMNS: Column<Config>[] = [
  { header: "Key", className: "w30", cell: key },
  { header: "Value", className: "w20 wrap", cell: value },
  { header: "Source", className: "fit under", before: "Source:", cell: source },
  { header: "Description", className: "full quiet wrap", cell: ({ documentation }) => withCode(documentation ?? "") },
];

export function ConfigsPage() {
  const { topic } = route.useParams();
  return (
    <>
      <Keys topic={topic} />
      <DeleteTopic topic={topic} />
    </>
  );
}

function Keys({ topic }: { topic: string }) {
  const search = route.useSearch();
  const navigate = route.useNavigate();
  const query = useQuery(configsQuery(topic));
  const change = (part: ConfigsSearch) => void navigate({ search: (before) => ({ ...before, ...part }), replace: true, resetScroll: false });
  const close = () => {
    document.getElementById(`edit-${search.edit}`)?.focus();
    change({ edit: undefined });
  };
  const editButton = ({ name, read_only }: Config) =>
    !read_only && (
      <Needs right="AlterConfigs" on={ofTopic(topic)}>
        <button
          type="button"
          id={`edit-${name}`}
          className="button bare"
          aria-label={`Edit ${name}`}
          aria-expanded={search.edit === name}
          onClick={() => change({ edit: search.edit === name ? undefined : name })}
        >
          Edit
        </button>
      </Needs>
    );
  const found = selectConfigs(query.data?.configs ?? [], search);
  return (
    <Section title="Keys">
      <div className="controls">
        <Find label="Filter by key" value={search.filter} onChange={(filter) => change({ filter })} />
        <Check
          label="Only keys set on this topic"
          checked={search.only === "overrides"}
          onChange={(checked) => change({ only: checked ? "overrides" : undefined })}
        />
      </div>
      <QueryState query={query} what="the configuration" />
      {query.data !== undefined && found.length === 0 && (
        <Empty onClear={() => change({ filter: undefined, only: undefined })}>No keys match the filter.</Empty>
      )}
      {found.length > 0 && (
        <Rows
          label="Configuration keys"
          columns={[...COLUMNS, { header: "Actions", headerContent: null, className: "fit under last", cell: editButton }]}
          rows={found}
          rowKey={({ name }) => name}
          marks={({ name }) => ({ "data-config": name })}
          below={(config) => config.name === search.edit && <ConfigEditor topic={topic} config={config} onClose={close} />}
        />
      )}
    </Section>
  );
}

function selectConfigs(configs: Config[], { filter = "", only }: ConfigsSearch): Config[] {
  const found = configs.filter((config) => config.name.includes(filter.toLowerCase()) && (only === undefined || isOverride(config)));
  return sortRows(found, ({ name }) => (COMMON_KEYS.includes(name) ? COMMON_KEYS.indexOf(name) : null), false);
}

function key({ name, in_effect: isInEffect }: Config) {
  return (
    <>
      <span className="name">{name}</span> {isInEffect === false && <Marked tone="off">no effect</Marked>}
    </>
  );
}

function value(config: Config) {
  if (config.value === null || config.value === "") return <span className="quiet">{config.sensitive ? "secret" : "none"}</span>;
  return <span title={config.value}>{readableValue(config.name, config.value)}</span>;
}

function source(config: Config) {
  if (isOverride(config)) return <b>this topic</b>;
  return <span className="quiet">{config.source === "DEFAULT_CONFIG" ? "default" : "broker"}</span>;
}
