// The Configuration tab of a topic.
import { useQuery } from "@tanstack/react-query";
import { getRouteApi } from "@tanstack/react-router";
import { Empty, Loading, ProblemNotice } from "../parts/Notice";
import { configsQuery } from "./queries";

const route = getRouteApi("/topics/$topic/configs");

export function ConfigsPage() {
  const { topic } = route.useParams();
  const { filter = "" } = route.useSearch();
  const navigate = route.useNavigate();
  const { data, error } = useQuery(configsQuery(topic));
  if (error !== null) return <ProblemNotice error={error} title="Could not load the configuration" />;
  if (data === undefined) return <Loading what="configuration" />;
  const found = data.configs.filter(({ name }) => name.includes(filter.toLowerCase()));
  return (
    <>
      <input
        type="search"
        data-filter
        aria-label="Filter by key"
        placeholder="Filter by key ( / )"
        value={filter}
        onChange={(event) => void navigate({ search: { filter: event.target.value || undefined }, replace: true })}
      />
      {found.length === 0 ? (
        <Empty>No keys match “{filter}”.</Empty>
      ) : (
        <div className="scroll" tabIndex={0} role="region" aria-label="Configuration keys">
          <table className="stacked">
            <thead>
              <tr>
                <th scope="col">Key</th>
                <th scope="col">Value</th>
                <th scope="col">Source</th>
              </tr>
            </thead>
            <tbody>
              {found.map((config) => (
                <tr key={config.name}>
                  <td className="wrap">
                    <code>{config.name}</code>
                    {config.documentation !== undefined && <div className="quiet">{config.documentation}</div>}
                  </td>
                  <td className="mono">{config.sensitive ? "(secret)" : (config.value ?? <i>none</i>)}</td>
                  <td>
                    <span className={config.source === "DEFAULT_CONFIG" ? "badge" : "badge warn"}>
                      {config.source.toLowerCase().replaceAll("_", " ")}
                    </span>
                  </td>
                </tr>
              ))}
            </tbody>
          </table>
        </div>
      )}
    </>
  );
}
