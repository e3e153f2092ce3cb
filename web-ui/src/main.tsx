// Entry point: sets up the query cache and the router.
import { QueryClient, QueryClientProvider } from "@tanstack/react-query";
import { RouterProvider } from "@tanstack/react-router";
import { StrictMode } from "react";
import { createRoot } from "react-dom/client";
import { ProblemError } from "./api/problem";
import { pinBase } from "./base";
import { router } from "./router";
import "./styles/tokens.css";
import "./styles/components.css";
import "./styles/brokers.css";
import "./styles/messages.css";
import "./styles/processors.css";
import "./styles/groups.css";

pinBase();

const queries = new QueryClient({
  defaultOptions: {
    queries: {
      // Retry only requests that got no error response from the server.
      retry: (failures, error) => failures < 2 && !(error instanceof ProblemError),
      staleTime: 2000,
      // A local or port-forwarded server is reachable even when the browser reports being offline.
      networkMode: "always",
    },
    mutations: { networkMode: "always" },
  },
});

const root = document.getElementById("root");
if (root === null) throw new Error("index.html has no #root element");
createRoot(root).render(
  <StrictMode>
    <QueryClientProvider client={queries}>
      <RouterProvider router={router} />
    </QueryClientProvider>
  </StrictMode>,
);
