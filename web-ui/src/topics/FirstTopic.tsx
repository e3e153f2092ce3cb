// The first steps on a cluster without topics.
import { Link } from "@tanstack/react-router";
import { serverUrl } from "../api/client";
import { useBootstrap } from "../brokers/queries";
import { shellWord, type Start, Starts } from "../parts/Copy";

function post(path: string, body: object): string {
  return `curl ${shellWord(serverUrl(path))} \\\n  -H 'content-type: application/json' -d ${shellWord(JSON.stringify(body))}`;
}

export function FirstTopic() {
  const starts: Start[] = [
    {
      title: "Start with your own data",
      text: "Drop a CSV, JSON or log file on this page. You see its rows before anything is written.",
      action: (
        <Link to="/topics" search={{ dialog: "import" }} className="button primary">
          Import a file
        </Link>
      ),
    },
    {
      title: "Write a message with curl",
      text: "Creates the topic hello and writes to it.",
      command: [
        post("/api/v1/topics", { name: "hello" }),
        post("/api/v1/topics/hello/records", { records: [{ key: "a", value: { n: 1 } }] }),
      ].join("\n"),
    },
    { title: "Connect a Kafka client", text: "Use this setting in your producer.", command: `bootstrap.servers=${useBootstrap()}` },
    { title: "Run the demo", text: "Stop this node first. The demo starts one with live data, a pipeline and plugins.", command: "millstream demo" },
    {
      title: "Create an empty topic",
      text: "Choose its partitions and retention.",
      action: (
        <Link to="/topics" search={{ dialog: "create" }} className="button">
          Open the form
        </Link>
      ),
    },
  ];
  return <Starts starts={starts} />;
}
