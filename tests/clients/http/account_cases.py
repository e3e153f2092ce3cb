"""The routes for users, quotas, logins and ACLs, on a node without security."""

from tests.clients.http.api import call, case, own_node

ACLS = {"acls": [{"principal": "User:ada", "operation": "Read", "resource_type": "topic", "name": "orders"}]}


@case
def users_and_quotas_can_be_prepared_before_security_is_on():
    with own_node():
        assert len(call("PUT", "/api/v1/users/ada", {}, ok=200).json["password"]) == 32
        assert call("PUT", "/api/v1/users/ada", {"password": "her own"}, ok=200).json["password"] is None
        assert call("GET", "/api/v1/users", ok=200).json["users"] == [{"name": "ada", "mechanisms": ["SCRAM-SHA-256", "SCRAM-SHA-512"]}]
        call("DELETE", "/api/v1/users/ada", ok=204)
        call("DELETE", "/api/v1/users/ada").problem(404, "unknown_user")
        for value, expected in [(5.0, [{"request_percentage": 5.0}]), (None, [])]:
            call("PATCH", "/api/v1/quotas", {"user": "User:ada", "values": {"request_percentage": value}}, ok=204)
            assert [it["values"] for it in call("GET", "/api/v1/quotas", ok=200).json["quotas"]] == expected


@case
def logins_tokens_and_acls_name_the_key_that_turns_them_on():
    assert call("GET", "/api/v1/login", ok=200).json == {"password": False, "single_sign_on": False}
    caller = call("GET", "/api/v1/whoami", ok=200).json
    assert (caller["principal"], caller["login"], caller["has_authorizer"]) == ("User:ANONYMOUS", "none", False)
    assert call("GET", "/api/v1/tokens", ok=200).json == {"tokens": []}
    call("DELETE", "/api/v1/tokens/0").problem(404, "unknown_token")
    call("POST", "/api/v1/logout", {}, ok=204)
    for method, path, body, key in [
        ("POST", "login", {"username": "ada", "password": "a"}, "millstream.http.authentication"),
        ("POST", "tokens", {"name": "a"}, "millstream.http.authentication"),
        ("GET", "login/sso", None, "millstream.http.oidc.client.id"),
        ("GET", "login/callback", None, "millstream.http.oidc.client.id"),
        ("GET", "acls", None, "authorizer.class.name"),
        ("POST", "acls", ACLS, "authorizer.class.name"),
        ("POST", "acls/remove", ACLS, "authorizer.class.name"),
    ]:
        assert key in call(method, f"/api/v1/{path}", body).json["detail"], path
