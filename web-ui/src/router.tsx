// The routes and their query parameters. The code of a page other than the overview is loaded when it is needed.
import { createRootRoute, createRoute, createRouter, lazyRouteComponent, redirect } from "@tanstack/react-router";
import { accessSearch } from "./access/search";
import { uiRoot } from "./base";
import { brokersSearch } from "./brokers/search";
import { groupSearch, groupsSearch, resetSearch } from "./groups/search";
import { messagesSearch } from "./messages/search";
import { OverviewPage } from "./overview/OverviewPage";
import { rangeSearch } from "./parts/Throughput";
import { editorSearch, pipelineSearch, pipelinesSearch } from "./pipelines/search";
import { logsSearch } from "./processors/logs";
import { processorSearch, processorsSearch, resultsSearch, stateSearch, windowsSearch } from "./processors/search";
import { newSchemaSearch, subjectSearch, subjectsSearch } from "./schemas/search";
import { parseSearch, stringifySearch, zoneOf } from "./search";
import { BrokenPage, MissingPage } from "./shell/ErrorPages";
import { Shell } from "./shell/Shell";
import { configsSearch, pageSearch, partitionsSearch, topicsSearch } from "./topics/search";
import { transactionsSearch } from "./transactions/search";

const root = createRootRoute({
  component: Shell,
  validateSearch: zoneOf,
});
const overview = createRoute({ getParentRoute: () => root, path: "/", validateSearch: rangeSearch, component: OverviewPage });
const topics = createRoute({
  getParentRoute: () => root,
  path: "/topics",
  validateSearch: topicsSearch,
  component: lazyRouteComponent(() => import("./topics/TopicsPage"), "TopicsPage"),
});
export const topic = createRoute({
  getParentRoute: () => root,
  path: "/topics/$topic",
  // An open dialog must not carry over to another topic.
  remountDeps: ({ params }) => params.topic,
  component: lazyRouteComponent(() => import("./topics/TopicPage"), "TopicPage"),
});
const topicIndex = createRoute({
  getParentRoute: () => topic,
  path: "/",
  beforeLoad: ({ params }) => {
    throw redirect({ to: "/topics/$topic/messages", params, replace: true });
  },
});
const messages = createRoute({
  getParentRoute: () => topic,
  path: "/messages",
  validateSearch: messagesSearch,
  component: lazyRouteComponent(() => import("./messages/MessagesPage"), "MessagesPage"),
});
const partitions = createRoute({
  getParentRoute: () => topic,
  path: "/partitions",
  validateSearch: partitionsSearch,
  component: lazyRouteComponent(() => import("./topics/PartitionsPage"), "PartitionsPage"),
});
const usage = createRoute({
  getParentRoute: () => topic,
  path: "/usage",
  validateSearch: (raw: Record<string, unknown>) => ({ ...pageSearch(raw), ...rangeSearch(raw) }),
  component: lazyRouteComponent(() => import("./topics/UsagePage"), "UsagePage"),
});
const configs = createRoute({
  getParentRoute: () => topic,
  path: "/configs",
  validateSearch: configsSearch,
  component: lazyRouteComponent(() => import("./topics/ConfigsPage"), "ConfigsPage"),
});
const plugins = createRoute({
  getParentRoute: () => topic,
  path: "/plugins",
  component: lazyRouteComponent(() => import("./topics/plugins/PluginsPage"), "PluginsPage"),
});
const subjects = createRoute({
  getParentRoute: () => root,
  path: "/schemas",
  validateSearch: subjectsSearch,
  component: lazyRouteComponent(() => import("./schemas/SubjectsPage"), "SubjectsPage"),
});
const newSchema = createRoute({
  getParentRoute: () => root,
  path: "/schemas/-/new",
  validateSearch: newSchemaSearch,
  component: lazyRouteComponent(() => import("./schemas/NewSchemaPage"), "NewSchemaPage"),
});
const subject = createRoute({
  getParentRoute: () => root,
  path: "/schemas/$subject",
  validateSearch: subjectSearch,
  // An open dialog must not carry over to another subject.
  remountDeps: ({ params }) => params.subject,
  component: lazyRouteComponent(() => import("./schemas/SubjectPage"), "SubjectPage"),
});
const pipelines = createRoute({
  getParentRoute: () => root,
  path: "/pipelines",
  validateSearch: pipelinesSearch,
  component: lazyRouteComponent(() => import("./pipelines/PipelinesPage"), "PipelinesPage"),
});
const newPipeline = createRoute({
  getParentRoute: () => root,
  // `/pipelines/new` would hide a pipeline of that name.
  path: "/pipelines/-/new",
  validateSearch: editorSearch,
  component: lazyRouteComponent(() => import("./pipelines/EditorPage"), "NewPipelinePage"),
});
const editPipeline = createRoute({
  getParentRoute: () => root,
  path: "/pipelines/$pipeline/edit",
  // A text must not carry over to another pipeline.
  remountDeps: ({ params }) => params.pipeline,
  component: lazyRouteComponent(() => import("./pipelines/EditorPage"), "EditPipelinePage"),
});
const pipeline = createRoute({
  getParentRoute: () => root,
  path: "/pipelines/$pipeline",
  // Rates and open dialogs must not carry over to another pipeline.
  remountDeps: ({ params }) => params.pipeline,
  component: lazyRouteComponent(() => import("./pipelines/PipelinePage"), "PipelinePage"),
});
const pipelineStatus = createRoute({
  getParentRoute: () => pipeline,
  path: "/",
  validateSearch: pipelineSearch,
  component: lazyRouteComponent(() => import("./pipelines/PipelineStatusPage"), "PipelineStatusPage"),
});
const pipelineSettings = createRoute({
  getParentRoute: () => pipeline,
  path: "/settings",
  component: lazyRouteComponent(() => import("./pipelines/PipelineSettingsPage"), "PipelineSettingsPage"),
});
const source = createRoute({
  getParentRoute: () => root,
  path: "/sources/$source",
  // An open dialog must not carry over to another source.
  remountDeps: ({ params }) => params.source,
  component: lazyRouteComponent(() => import("./sources/SourcePage"), "SourcePage"),
});
const sink = createRoute({
  getParentRoute: () => root,
  path: "/sinks/$sink",
  // An open dialog must not carry over to another sink.
  remountDeps: ({ params }) => params.sink,
  component: lazyRouteComponent(() => import("./sinks/SinkPage"), "SinkPage"),
});
const processors = createRoute({
  getParentRoute: () => root,
  path: "/processors",
  validateSearch: processorsSearch,
  component: lazyRouteComponent(() => import("./processors/ProcessorsPage"), "ProcessorsPage"),
});
export const processor = createRoute({
  getParentRoute: () => root,
  path: "/processors/$processor",
  validateSearch: processorSearch,
  component: lazyRouteComponent(() => import("./processors/ProcessorPage"), "ProcessorPage"),
});
const status = createRoute({
  getParentRoute: () => processor,
  path: "/",
  validateSearch: windowsSearch,
  component: lazyRouteComponent(() => import("./processors/StatusPage"), "StatusPage"),
});
const logs = createRoute({
  getParentRoute: () => processor,
  path: "/logs",
  validateSearch: logsSearch,
  component: lazyRouteComponent(() => import("./processors/LogsPage"), "LogsPage"),
});
const results = createRoute({
  getParentRoute: () => processor,
  path: "/results",
  validateSearch: resultsSearch,
  component: lazyRouteComponent(() => import("./processors/ResultsPage"), "ResultsPage"),
});
const state = createRoute({
  getParentRoute: () => processor,
  path: "/state",
  validateSearch: stateSearch,
  component: lazyRouteComponent(() => import("./processors/StatePage"), "StatePage"),
});
const deadLetters = createRoute({
  getParentRoute: () => processor,
  path: "/dead-letters",
  component: lazyRouteComponent(() => import("./processors/DeadLettersPage"), "DeadLettersPage"),
});
const settings = createRoute({
  getParentRoute: () => processor,
  path: "/settings",
  component: lazyRouteComponent(() => import("./processors/SettingsPage"), "SettingsPage"),
});
const groups = createRoute({
  getParentRoute: () => root,
  path: "/groups",
  validateSearch: groupsSearch,
  component: lazyRouteComponent(() => import("./groups/GroupsPage"), "GroupsPage"),
});
const group = createRoute({
  getParentRoute: () => root,
  path: "/groups/$group",
  validateSearch: groupSearch,
  component: lazyRouteComponent(() => import("./groups/GroupPage"), "GroupPage"),
});
const reset = createRoute({
  getParentRoute: () => root,
  path: "/groups/$group/reset",
  validateSearch: resetSearch,
  component: lazyRouteComponent(() => import("./groups/ResetPage"), "ResetPage"),
});
const queues = createRoute({
  getParentRoute: () => root,
  path: "/queues",
  validateSearch: pageSearch,
  component: lazyRouteComponent(() => import("./queues/QueuesPage"), "QueuesPage"),
});
const queue = createRoute({
  getParentRoute: () => root,
  path: "/queues/$group",
  validateSearch: pageSearch,
  remountDeps: ({ params }) => params.group,
  component: lazyRouteComponent(() => import("./queues/QueuePage"), "QueuePage"),
});
const transactions = createRoute({
  getParentRoute: () => root,
  path: "/transactions",
  validateSearch: transactionsSearch,
  component: lazyRouteComponent(() => import("./transactions/TransactionsPage"), "TransactionsPage"),
});
const transaction = createRoute({
  getParentRoute: () => root,
  path: "/transactions/$id",
  validateSearch: pageSearch,
  // An open dialog must not carry over to another transaction.
  remountDeps: ({ params }) => params.id,
  component: lazyRouteComponent(() => import("./transactions/TransactionPage"), "TransactionPage"),
});
const brokers = createRoute({
  getParentRoute: () => root,
  path: "/brokers",
  validateSearch: brokersSearch,
  component: lazyRouteComponent(() => import("./brokers/BrokersPage"), "BrokersPage"),
});
const access = createRoute({
  getParentRoute: () => root,
  path: "/access",
  component: lazyRouteComponent(() => import("./access/AccessPage"), "AccessPage"),
});
const rights = createRoute({
  getParentRoute: () => access,
  path: "/",
  component: lazyRouteComponent(() => import("./access/AccessPage"), "RightsPage"),
});
const tokens = createRoute({
  getParentRoute: () => access,
  path: "/tokens",
  validateSearch: accessSearch,
  component: lazyRouteComponent(() => import("./access/TokensPage"), "TokensPage"),
});
const users = createRoute({
  getParentRoute: () => access,
  path: "/users",
  validateSearch: accessSearch,
  component: lazyRouteComponent(() => import("./access/UsersPage"), "UsersPage"),
});
const acls = createRoute({
  getParentRoute: () => access,
  path: "/acls",
  validateSearch: accessSearch,
  component: lazyRouteComponent(() => import("./access/AclsPage"), "AclsPage"),
});
const quotas = createRoute({
  getParentRoute: () => access,
  path: "/quotas",
  validateSearch: accessSearch,
  component: lazyRouteComponent(() => import("./access/QuotasPage"), "QuotasPage"),
});

export const router = createRouter({
  routeTree: root.addChildren([
    overview,
    topics,
    topic.addChildren([topicIndex, messages, partitions, usage, configs, plugins]),
    subjects,
    newSchema,
    subject,
    pipelines,
    newPipeline,
    editPipeline,
    pipeline.addChildren([pipelineStatus, pipelineSettings]),
    source,
    sink,
    processors,
    processor.addChildren([status, logs, results, state, deadLetters, settings]),
    groups,
    group,
    reset,
    queues,
    queue,
    transactions,
    transaction,
    brokers,
    access.addChildren([rights, tokens, users, acls, quotas]),
  ]),
  basepath: uiRoot.pathname,
  parseSearch,
  stringifySearch,
  defaultErrorComponent: BrokenPage,
  defaultNotFoundComponent: MissingPage,
  notFoundMode: "root",
  defaultPreload: "intent",
});

declare module "@tanstack/react-router" {
  interface Register {
    router: typeof router;
  }
}
