package openid

import (
	"context"
	"crypto"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/go-jose/go-jose/v4"
)

// keyDelay is how long after its first use a key may still be unpublished. It includes clock skew.
const keyDelay = time.Minute

// Issuer returns the issuer that a JWT claims to have. It verifies nothing.
func Issuer(text string) (string, error) {
	parts := strings.SplitN(text, ".", 4)
	if len(parts) != 3 {
		return "", errors.New("a JWT must have three parts")
	}
	payload, err := base64.RawURLEncoding.DecodeString(parts[1])
	if err != nil {
		return "", err
	}

	var claims struct{ Iss string }
	err = json.Unmarshal(payload, &claims)
	return claims.Iss, err
}

// jwt is a token that has been parsed but not verified.
type jwt struct {
	issuedAt  time.Time
	text      string
	signature *jose.JSONWebSignature
}

// parse parses a JWT. It rejects unsigned tokens and symmetric algorithms.
func parse(text string) (*jwt, error) {
	signature, err := jose.ParseSignedCompact(text, []jose.SignatureAlgorithm{
		jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512, jose.ES256, jose.ES384, jose.ES512, jose.EdDSA})
	if err != nil {
		return nil, err
	}
	var claims struct{ Iat float64 }
	err = json.Unmarshal(signature.UnsafePayloadWithoutVerification(), &claims)
	return &jwt{time.Unix(int64(claims.Iat), 0), text, signature}, err
}

// Claims are the contents of a verified token.
type Claims struct {
	Subject  string
	Expiry   time.Time
	nonce    string
	token    map[string]any
	userInfo map[string]any // nil unless it was requested
}

// Strings returns a claim that is a string or a list of strings. The name of a nested claim is a path
// such as realm_access.roles, whose parts may contain dots themselves. UserInfo provides the claims that
// are missing or empty in the token. An unverified claim is empty.
func (c *Claims) Strings(name string) []string {
	if c.IsUnverified(name) {
		return nil
	}
	if list := stringsAt(c.token, name); len(list) > 0 {
		return list
	}
	return stringsAt(c.userInfo, name)
}

// IsUnverified reports whether the provider states that it has not verified a claim, as email_verified does
// for email. Some providers never state it, and Amazon Cognito uses strings.
func (c *Claims) IsUnverified(name string) bool {
	return slices.ContainsFunc([]map[string]any{c.token, c.userInfo}, func(claims map[string]any) bool {
		verified := claims[name+"_verified"]
		return verified != nil && verified != true && verified != "true"
	})
}

// IsOmitted reports whether the provider has omitted a claim because of its size. Microsoft Entra ID calls that
// a group overage, and refers to its Graph API instead.
func (c *Claims) IsOmitted(name string) bool {
	references, _ := c.token["_claim_names"].(map[string]any)
	hasOverage := references[name] != nil || name == "groups" && c.token["hasgroups"] == true
	return hasOverage && len(c.Strings(name)) == 0
}

func stringsAt(object map[string]any, name string) (list []string) {
	items, isList := object[name].([]any)
	if !isList {
		items = []any{object[name]}
	}
	for _, item := range items {
		if s, ok := item.(string); ok && s != "" {
			list = append(list, s)
		}
	}
	for key, value := range object {
		if nested, ok := value.(map[string]any); ok && strings.HasPrefix(name, key+".") {
			list = append(list, stringsAt(nested, name[len(key)+1:])...)
		}
	}
	return list
}

// Verify checks the signature, issuer and validity period of a token, and that it is for one of the audiences.
// Any error other than ErrUnavailable means that the token is invalid.
func (p *Provider) Verify(text string, audiences []string) (*Claims, error) {
	t, err := parse(text)
	if err != nil {
		return nil, fmt.Errorf("invalid token: %w", err)
	}
	key, err := p.signingKey(t)
	if err != nil {
		return nil, err
	}
	config := &oidc.Config{SkipClientIDCheck: true, Now: p.clock.Now, SupportedSigningAlgs: []string{t.signature.Signatures[0].Header.Algorithm}}
	token, err := oidc.NewVerifier(p.issuer, &oidc.StaticKeySet{PublicKeys: []crypto.PublicKey{key}}, config).Verify(context.Background(), t.text)
	if err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(token.Audience, func(a string) bool { return slices.Contains(audiences, a) }) {
		return nil, fmt.Errorf("the token's audience %.100q is not accepted", token.Audience)
	}
	c := &Claims{Subject: token.Subject, Expiry: token.Expiry, nonce: token.Nonce}
	return c, token.Claims(&c.token)
}

// signingKey returns the key that has signed t. An unknown key proves that a token is invalid only if the
// provider would have published it by the time of the last fetch. Writers drop their data after a 401.
func (p *Provider) signingKey(t *jwt) (any, error) {
	cached := p.current()
	if key := cached.signingKey(t); key != nil {
		return key, nil
	}
	s := p.refreshed()
	if s != cached {
		if key := s.signingKey(t); key != nil {
			return key, nil
		}
	}
	if !s.published[t.signature.Signatures[0].Header.KeyID] && (s.err != nil || t.issuedAt.Add(keyDelay).After(s.fetched)) {
		return nil, ErrUnavailable
	}
	return nil, errors.New("the token is not signed with a current key of its issuer")
}

func (s *state) signingKey(t *jwt) any {
	id := t.signature.Signatures[0].Header.KeyID
	for _, key := range s.keys {
		if id == "" || id == key.KeyID {
			if _, err := t.signature.Verify(key.Key); err == nil {
				return key.Key
			}
		}
	}
	return nil
}
