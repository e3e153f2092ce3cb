import { expect, test } from "vitest";
import { type ClusterNode, type ClusterStatus, electionText, headline, pollIntervalMs, rolesText } from "./status";

const QUORUM = { leader: 2, epoch: 1, voters: [], observers: [], bootstrap_line: "" };

function node(id: number, state = "running", replicas = 0): ClusterNode {
  const load = { replicas, leaders: 0, preferred_leaders: 0, out_of_sync_replicas: 0, lag: 0, size_bytes: 0 };
  const broker = { ...load, fenced: state === "fenced", cordoned: false, directories: [] };
  return { id, state, broker, roles: ["broker", "controller"], address: null, rack: null };
}

function status(nodes: ClusterNode[], ...severities: string[]): ClusterStatus {
  const faults = severities.map((severity) => ({ severity, code: "", detail: "", remedy: "", nodes: [], partitions: [], partition_count: 0 }));
  return { cluster_id: "", nodes, faults, quorum: QUORUM };
}

test("the headline counts brokers and names the worst condition", () => {
  const degraded = [node(1), node(2), node(3, "fenced")];
  expect(headline(status([node(1)]))).toBe("1 broker is running. It holds the only replica of each partition.");
  expect(headline(status([node(1), node(2), { ...node(3), broker: null }]))).toBe("2 brokers are running. The cluster is healthy.");
  expect(headline(status(degraded, "warning"))).toBe("2 of 3 brokers are running. 1 warning needs attention.");
  expect(headline(status(degraded, "critical", "warning"))).toContain("Some requests fail.");
  expect(headline({ ...status(degraded, "critical"), quorum: null })).toContain("No active controller answers.");
});

test("only the leader of the quorum is the active controller", () => {
  expect(rolesText(node(2), QUORUM)).toBe("broker, active controller");
  expect(rolesText(node(1), QUORUM)).toBe("broker, controller");
  expect(rolesText(node(2), null)).toBe("broker, controller");
  expect(rolesText({ ...node(2, "fenced"), roles: ["broker"] }, null)).toBe("broker, possibly controller");
});

test("a large cluster is polled less often", () => {
  const intervals = [0, 10_000, 1_000_000].map((replicas) => pollIntervalMs([1, 2, 3].map((id) => node(id, "running", replicas))));
  expect(intervals).toEqual([2000, 15_000, 30_000]);
});

test("failed elections are reported beside successful ones", () => {
  const error = "PREFERRED_LEADER_NOT_AVAILABLE";
  const elections = [null, error, error].map((kafka_error, partition) => ({ topic: "a", partition, kafka_error }));
  expect(electionText(elections)).toBe(`Elected 1 preferred leader. 2 elections failed: ${error}.`);
  expect(electionText([])).toBe("No election was needed.");
});

test("a hanging transaction is not described as failing requests", () => {
  const blocked = status([node(1)], "critical");
  for (const fault of blocked.faults) fault.code = "hanging_transaction";
  expect(headline(blocked)).toBe("1 broker is running. A hanging transaction blocks readers.");
});
