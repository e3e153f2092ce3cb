"""An identity provider for tests. It signs tokens, and serves the code flow of OpenID Connect and client credentials on loopback."""

import base64
import hashlib
import http.server
import json
import secrets
import subprocess
import threading
import time
import urllib.parse

ISSUER, AUDIENCE = "https://issuer.invalid", "millstream"
CLIENT_ID, CLIENT_SECRET = "web ui", "client/secret+1"
LOGIN_PAGE = """<!doctype html><html lang="en"><title>Provider</title>
<form method="post"><label>Account <input name="user"></label><button>Continue</button></form>"""


def in_base64(data):
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def openssl(*arguments, text=""):
    return subprocess.run(["openssl", *map(str, arguments)], input=text, capture_output=True, text=True, check=True).stdout


class Issuer:
    """Signs tokens with RS256. All issuers use the same key id."""

    def __init__(self, path):
        self.key, self.keys_file = path.with_suffix(".key"), path.with_suffix(".json")
        openssl("genrsa", "-out", self.key, 2048)
        modulus = bytes.fromhex(openssl("rsa", "-in", self.key, "-noout", "-modulus").split("=")[1])
        key = {"kty": "RSA", "kid": "first", "use": "sig", "alg": "RS256", "n": in_base64(modulus), "e": "AQAB"}
        self.keys_file.write_text(json.dumps({"keys": [key]}))

    def token(self, user, algorithm="RS256", **claims):
        claims = {"sub": user, "iss": ISSUER, "aud": AUDIENCE, "exp": int(time.time()) + 3600, **claims}
        text = ".".join(in_base64(json.dumps(it).encode()) for it in ({"alg": algorithm, "kid": "first"}, claims))
        if algorithm == "none":
            return f"{text}."
        signature = openssl("dgst", "-sha256", "-hex", "-sign", self.key, text=text).split()[-1]
        return f"{text}.{in_base64(bytes.fromhex(signature))}"


class Provider(http.server.ThreadingHTTPServer):
    """Logs in the user whose name is entered. For a browser, `localhost` is another site than the node's `127.0.0.1`."""

    def __init__(self, directory):
        super().__init__(("127.0.0.1", 0), Handler)
        self.issuer, self.url = Issuer(directory / "provider"), f"http://localhost:{self.server_port}"
        # By code: the user, and the query that has asked for the code.
        self.grants = {}
        # Claims that replace those of the next ID tokens.
        self.claims = {}
        # The ways to send the secret that it lists, and the one that it takes from this client.
        self.listed_methods, self.method = ["client_secret_basic"], "client_secret_basic"
        # The path of the keys, and the paths that redirect to others.
        self.keys_path, self.redirects = "/keys", {}
        # The tokens that clients have got for their own credentials, and how long the next ones last.
        self.access_tokens, self.token_seconds = [], 3600
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def settings(self):
        return {
            "sasl.oauthbearer.jwks.endpoint.url": f"{self.url}/keys",
            "sasl.oauthbearer.expected.issuer": self.url,
            "sasl.oauthbearer.expected.audience": AUDIENCE,
            "millstream.http.oidc.client.id": CLIENT_ID,
            "millstream.http.oidc.client.secret": CLIENT_SECRET,
        }

    def authorize(self, url, user):
        """Returns the URL to which the browser goes back."""
        query, code = fields(urllib.parse.urlsplit(url).query), secrets.token_hex(8)
        assert (query["client_id"], query["response_type"], query["code_challenge_method"]) == (CLIENT_ID, "code", "S256")
        assert "openid" in query["scope"].split()
        self.grants[code] = user, query
        return f"{query['redirect_uri']}?{urllib.parse.urlencode({'code': code, 'state': query['state'], 'iss': self.url})}"

    def redeem(self, authorization, form):
        method, client = "client_secret_post", [form.get("client_id"), form.get("client_secret")]
        if authorization:
            pair = base64.b64decode(authorization.split()[1]).decode()
            method, client = "client_secret_basic", [urllib.parse.unquote_plus(part) for part in pair.split(":")]
        if (method, client) != (self.method, [CLIENT_ID, CLIENT_SECRET]):
            return {"error": "invalid_client"}
        if form.get("grant_type") == "client_credentials":
            now = int(time.time())
            claims = {"iss": self.url, "iat": now, "exp": now + self.token_seconds, "scope": form["scope"]}
            self.access_tokens.append(self.issuer.token("ada", **claims))
            return {"token_type": "Bearer", "access_token": self.access_tokens[-1], "expires_in": self.token_seconds}
        user, query = self.grants.pop(form["code"], (None, {}))
        challenge = in_base64(hashlib.sha256(form["code_verifier"].encode()).digest())
        if (challenge, form["redirect_uri"]) != (query.get("code_challenge"), query.get("redirect_uri")):
            return {"error": "invalid_grant", "error_description": "The code is used up."}
        claims = {"iss": self.url, "aud": CLIENT_ID, "nonce": query["nonce"]} | self.claims
        return {"token_type": "Bearer", "access_token": "unused", "id_token": self.issuer.token(user, **claims)}


def fields(text):
    return dict(urllib.parse.parse_qsl(text))


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        url = self.server.url
        if self.path in self.server.redirects:
            self.answer(301, "", {"location": self.server.redirects[self.path]})
        elif self.path == "/.well-known/openid-configuration":
            endpoints = {"authorization_endpoint": f"{url}/authorize?tenant=1", "token_endpoint": f"{url}/token"}
            more = {"jwks_uri": url + self.server.keys_path, "token_endpoint_auth_methods_supported": self.server.listed_methods}
            self.answer(200, json.dumps({"issuer": url, **endpoints, **more}))
        elif self.path == self.server.keys_path:
            self.answer(200, self.server.issuer.keys_file.read_text())
        elif self.path.startswith("/authorize"):
            self.answer(200, LOGIN_PAGE, {"content-type": "text/html"})
        else:
            self.answer(404, "")

    def do_POST(self):
        form = fields(self.rfile.read(int(self.headers["content-length"])).decode())
        if self.path == "/token":
            answer = self.server.redeem(self.headers["authorization"], form)
            self.answer(400 if "error" in answer else 200, json.dumps(answer))
        else:
            self.answer(303, "", {"location": self.server.authorize(self.path, form["user"])})

    def answer(self, status, text, headers=None):
        self.send_response(status)
        for name, value in ({"content-length": len(text.encode())} | (headers or {})).items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(text.encode())

    def log_message(self, *_arguments):
        pass
