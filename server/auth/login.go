package auth

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/strandline-db/strandline/server/internal/openid"
)

// LoginTimeout is how long a user has to sign in at the provider.
const LoginTimeout = 10 * time.Minute

// Login is a sign-in at a provider. No node stores anything about it, so any node can finish it.
type Login struct {
	RedirectURL string // to which the provider sends the browser
	Next        string // for the caller: where the browser goes afterwards
	Cookie      string // which the browser keeps in the meantime
}

// BeginLogin sets l.Cookie and returns the URL of the provider's sign-in page. a must have single sign-on.
func (s *Sessions) BeginLogin(ctx context.Context, a *Authenticator, l *Login) (string, error) {
	expires := strconv.FormatInt(s.clock.Now().Add(LoginTimeout).Unix(), 10)
	l.Cookie = url.Values{"id": {rand.Text()}, "expires": {expires}, "next": {l.Next}}.Encode()
	flow, err := s.flow(ctx, a.signIn, l)
	if err != nil {
		return "", err
	}
	return a.signIn.client.AuthURL(flow)
}

// FinishLogin checks the provider's response for l.Cookie, sets l.Next and returns the user, for Open. It fails
// with ErrDenied, ErrNoMapping or a temporary error. a must have single sign-on.
func (s *Sessions) FinishLogin(ctx context.Context, a *Authenticator, l *Login, state, code string) (Identity, error) {
	p := a.signIn
	flow, err := s.flow(ctx, p, l)
	if err != nil {
		return Identity{}, err
	}
	cookie, _ := url.ParseQuery(l.Cookie) // A matching state proves that BeginLogin has encoded it.
	expires, _ := strconv.ParseInt(cookie.Get("expires"), 10, 64)
	if !hmac.Equal([]byte(state), []byte(flow.State)) || expires <= s.clock.Now().Unix() {
		return Identity{}, fmt.Errorf("%w: the sign-in has expired, or was started in another browser or tab, or at a URL other than external-url", ErrDenied)
	}
	var groupsClaim string
	if slices.ContainsFunc(p.Mappings, func(m Mapping) bool { return m.Group != "" }) {
		groupsClaim = p.GroupsClaim
	}
	claims, err := p.client.Exchange(ctx, flow, code, p.NameClaim, groupsClaim)
	if err != nil {
		return Identity{}, providerError(err)
	}
	l.Next = cookie.Get("next")
	return a.matchClaims(p, claims)
}

// flow derives the state, nonce and PKCE verifier from the cookie and the signing key.
func (s *Sessions) flow(ctx context.Context, p *provider, l *Login) (*openid.Flow, error) {
	key, err := s.key(ctx)
	if err != nil {
		return nil, err
	}
	derive := func(purpose string) string {
		return base64.RawURLEncoding.EncodeToString(sign(key, entryOf("login", purpose, p.ClientSecret), []byte(l.Cookie)))
	}
	return &openid.Flow{ClientID: p.ClientID, ClientSecret: p.ClientSecret, RedirectURL: l.RedirectURL, Scopes: p.OAuthScopes,
		State: derive("state"), Nonce: derive("nonce"), Verifier: derive("verifier")}, nil
}
