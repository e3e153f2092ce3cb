// The login form, as a page and as a dialog over a page whose session has ended.
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { type FormEvent, useState } from "react";
import { api, responseBody, serverUrl } from "../api/client";
import { ProblemError } from "../api/problem";
import { sendPassword } from "../api/session";
import { uiRoot } from "../base";
import { Dialog } from "../parts/Dialog";
import { Field } from "../parts/Field";
import { PageHead } from "../parts/Head";
import { ProblemNotice } from "../parts/Notice";
import { stringifySearch } from "../search";
import { loginMethodsQuery, userName, whoamiQuery } from "./identity";

/** The node has accepted the password, but cannot store a session. */
const WITHOUT_SESSION = new Set(["not_a_broker", "tokens_unavailable"]);

export function LoginPage() {
  return (
    <div className="login">
      <PageHead title="Log in" />
      <LoginForm />
    </div>
  );
}

export function LoginDialog({ title, onClose }: { title: string; onClose: () => void }) {
  return (
    <Dialog title={title} onClose={onClose}>
      <LoginForm onDone={onClose} />
    </Dialog>
  );
}

function LoginForm({ onDone }: { onDone?: () => void }) {
  const queries = useQueryClient();
  const earlier = queries.getQueryData(whoamiQuery.queryKey);
  const [username, setUsername] = useState(earlier === undefined || earlier.login === "none" ? "" : userName(earlier.principal));
  const [password, setPassword] = useState("");
  const hasSignOn = useQuery(loginMethodsQuery).data?.single_sign_on === true;
  const loggingIn = useMutation({
    mutationFn: () => logIn(username, password),
    onSuccess: async () => {
      // The same user keeps the page as it is, with its unsaved text. Another must not see it.
      await (earlier?.principal === `User:${username}` ? queries.invalidateQueries() : queries.resetQueries());
      onDone?.();
    },
  });
  const submit = (event: FormEvent) => {
    event.preventDefault();
    loggingIn.mutate();
  };
  return (
    <form className="stack" onSubmit={submit}>
      {hasSignOn && (
        <a className="button primary" href={signOnUrl()}>
          Log in with single sign-on
        </a>
      )}
      <Field label="User name">
        {(control) => (
          <input {...control} required autoComplete="username" autoCapitalize="none" value={username} onChange={(event) => setUsername(event.target.value)} />
        )}
      </Field>
      <Field label="Password">
        {(control) => (
          <input {...control} required type="password" autoComplete="current-password" value={password} onChange={(event) => setPassword(event.target.value)} />
        )}
      </Field>
      {loggingIn.isError && <ProblemNotice error={loggingIn.error} title="Could not log in" />}
      <button type="submit" className={hasSignOn ? "button" : "button primary"} disabled={loggingIn.isPending}>
        Log in
      </button>
    </form>
  );
}

async function logIn(username: string, password: string): Promise<void> {
  try {
    await responseBody(api.POST("/api/v1/login", { body: { username, password } }));
  } catch (error) {
    if (!(error instanceof ProblemError && WITHOUT_SESSION.has(error.problem.code))) throw error;
    sendPassword(username, password);
  }
}

function signOnUrl(): string {
  const page = location.pathname.slice(uiRoot.pathname.length) + location.search;
  return serverUrl(`/api/v1/login/sso${stringifySearch({ server: serverUrl("/"), page })}`);
}
