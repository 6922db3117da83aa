package openid

import (
	"crypto/ed25519"
	"encoding/json"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/coreos/go-oidc/v3/oidc/oidctest"
	"github.com/go-jose/go-jose/v4"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/wal/clock"
)

// FuzzJWT passes each input as a token, and as the payload of a token with a valid signature.
func FuzzJWT(f *testing.F) {
	const issuer, valid = "https://id.invalid", `{"iss":"https://id.invalid","aud":["a"],"exp":2000,"a.b":{"c":["x",1]}}`
	now, key := time.Unix(1000, 0), ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	p := &Provider{issuer: issuer, clock: clock.NewManual(now)} // Its keys stay fresh, so it sends no requests.
	p.state.Store(&state{keys: []jose.JSONWebKey{{Key: key.Public(), KeyID: "k"}}, fetched: now, attempted: now})
	verify := func(text string) (*Claims, error) { return p.Verify(text, []string{"a"}) }
	c, err := verify(oidctest.SignIDToken(key, "k", oidc.EdDSA, valid))
	require.NoError(f, err)
	require.Equal(f, []string{"x"}, c.Strings("a.b.c"))
	f.Add(valid, "a.b.c")
	f.Add(oidctest.SignIDToken(ed25519.NewKeyFromSeed([]byte(valid[:ed25519.SeedSize])), "k", oidc.EdDSA, valid), "")
	f.Fuzz(func(t *testing.T, text, claim string) {
		_, err := verify(text)
		require.Error(t, err)
		_, _ = Issuer(text)

		token := oidctest.SignIDToken(key, "k", oidc.EdDSA, text)
		if c, err := verify(token); err == nil {
			claimed, err := Issuer(token)
			require.NoError(t, err)
			require.Equal(t, issuer, claimed)

			var signed struct{ Iss string }
			require.NoError(t, json.Unmarshal([]byte(text), &signed))
			require.Equal(t, issuer, signed.Iss)
			require.False(t, c.Expiry.Before(now))
			require.NotContains(t, c.Strings(claim), "")
		}
	})
}
