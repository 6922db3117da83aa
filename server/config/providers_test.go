package config

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/auth"
)

func TestAccessSettings(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.WriteFile("secret", []byte("s3cret\n"), 0o600))
	token := "tokens: [{name: t, role: read, sha256: " + strings.Repeat("a", 64) + ", expires: "
	c, err := Load([]byte(token+`2030-01-31}]
external-url: https://metrics.example
oidc-providers:
- issuer: https://id.example
  client-id: strandline
  client-secret-file: secret
  oauth-scopes: [groups]
  mappings: [{group: shop, role: editor, team: shop, scope: ['{a="b"}'], max-reads: 2}]
`), nil)
	require.NoError(t, err)
	o := c.AuthOptions()
	p, m := o.Providers[0], o.Providers[0].Mappings[0]
	require.Equal(t, []any{"s3cret", []string{"groups"}, auth.Editor, "shop", `{a="b"}`, 2}, []any{p.ClientSecret, p.OAuthScopes, m.Role, m.Team, m.Scope.String(), m.Limits.Reads})
	require.Equal(t, time.Date(2030, 1, 31, 0, 0, 0, 0, time.UTC), o.Tokens[0].Expires)
	require.Equal(t, 8*time.Hour, o.ProviderSessionLength)
	require.NotContains(t, c.YAML()+c.Shared(nil, nil)["oidc-providers"].Contents, "s3cret")

	provider := func(keys string) string {
		return "oidc-providers: [{issuer: 'https://id.example', mappings: [{group: a, role: read}], " + keys + "}]"
	}
	for file, want := range map[string]string{
		token + "soon}]":                                                "expires: expected a date",
		"session-length: 31d":                                           "between 1m and 30d",
		"tls-client-ca: ca.pem":                                         "set both or neither",
		"client-certificates: [{role: read}]":                           "set either group or subject",
		provider(""):                                                    "set a client ID for sign-in, or audiences",
		provider("client-id: a"):                                        "set both a client ID and a client secret",
		provider("audiences: a"):                                        "audiences: bad value: expected a list",
		provider("audiences: [a], ca-file: secret"):                     "no PEM certificate",
		provider("audiences: [a], token-file: x"):                       "no such file",
		provider("audiences: [a], scope: [a]"):                          `unknown key "scope"`,
		provider("client-id: a, client-secret-file: secret"):            "requires external-url",
		strings.Replace(provider("audiences: [a]"), "https", "http", 1): "must be an https URL",
		strings.Replace(provider("audiences: [a]"), "}]", "}, {group: a, role: admin}]", 1): "repeats an earlier one",
	} {
		_, err := Load([]byte(file), nil)
		require.ErrorContains(t, err, want, file)
		require.NotContains(t, err.Error(), "s3cret")
	}
}
