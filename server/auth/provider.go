package auth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/strandline-db/strandline/server/internal/openid"
)

// maxJWTBytes limits the claims that are parsed before their signature is verified.
const maxJWTBytes = 64 << 10

// maxClaim is the maximum length of a subject in OpenID Connect, in bytes. It also applies to names.
const maxClaim = 255

// Provider is an OpenID Connect provider.
type Provider struct {
	Issuer    string // URL
	CA        string // PEM certificates that verify the provider; empty selects the system's CAs
	TokenFile string // optional bearer token for the discovery document and the keys

	// ClientID and ClientSecret enable sign-in with a browser. Only one provider can have them.
	ClientID, ClientSecret string
	OAuthScopes            []string // requested in addition to openid; default: profile and email
	// Audiences enables bearer JWTs that were issued for any of these audiences.
	Audiences []string

	NameClaim   string // default: email. Without the claim, the name is the subject.
	GroupsClaim string // default: groups
	Mappings    []Mapping
}

// provider is a Provider with its defaults, its client and its registered mappings.
type provider struct {
	Provider
	endpoint openid.Endpoint
	client   providerClient
	mappings []mapping
}

// providerClient is an *openid.Provider. The interface lets the linker omit the libraries for OpenID Connect from a
// program that never calls New, such as one that uses package embedded.
type providerClient interface {
	AuthURL(f *openid.Flow) (string, error)
	Exchange(ctx context.Context, f *openid.Flow, code, optional, required string) (*openid.Claims, error)
	Verify(jwt string, audiences []string) (*openid.Claims, error)
	CollectMetrics(ch chan<- prometheus.Metric)
}

func (a *Authenticator) addProvider(config Provider, o *Options) (err error) {
	switch {
	case a.providers[config.Issuer] != nil:
		return errors.New("the issuer is listed twice")
	case (config.ClientID == "") != (config.ClientSecret == ""):
		return errors.New("set both a client ID and a client secret, or neither")
	case config.ClientID != "" && a.signIn != nil:
		return errors.New("only one provider can have a client ID")
	case config.ClientID == "" && len(config.Audiences) == 0:
		return errors.New("set a client ID for sign-in, or audiences for bearer JWTs")
	case len(config.Mappings) == 0:
		return errors.New("at least one mapping is required")
	}
	p := &provider{Provider: config, endpoint: openid.Endpoint{Issuer: config.Issuer, CA: config.CA, TokenFile: config.TokenFile}}
	p.NameClaim, p.GroupsClaim = cmp.Or(p.NameClaim, "email"), cmp.Or(p.GroupsClaim, "groups")
	if p.OAuthScopes == nil {
		p.OAuthScopes = []string{"profile", "email"}
	}
	p.OAuthScopes = slices.DeleteFunc(slices.Clone(p.OAuthScopes), func(s string) bool { return s == "openid" })
	if old := cmp.Or(o.Previous, a).providers[p.Issuer]; old != nil && old.endpoint == p.endpoint {
		p.client = old.client
	} else if p.client, err = openid.New(p.endpoint, a.clock, cmp.Or(o.Logger, slog.New(slog.DiscardHandler))); err != nil {
		return err
	}
	from := external
	if p.ClientID != "" {
		from, a.signIn = signInProvider, p
	}
	// With the client secret in the entries, the signing key of sessions is not enough to forge one.
	seed := fmt.Sprintf("%q %q %q %q %q", p.Issuer, p.ClientID, p.ClientSecret, p.GroupsClaim, slices.Sorted(slices.Values(p.Audiences)))
	p.mappings, err = a.addMappings(p.Mappings, from, p.Issuer, seed)
	a.providers[p.Issuer] = p
	return err
}

// HasSingleSignOn reports whether browsers can sign in at a provider.
func (a *Authenticator) HasSingleSignOn() bool { return a.signIn != nil }

// jwt returns the caller for a bearer JWT. It caches successes until the end of the minute, because a
// signature check would cost as much as a small write.
func (a *Authenticator) jwt(text string) (Identity, error) {
	if len(text) > maxJWTBytes {
		return Identity{}, fmt.Errorf("%w: the bearer token is larger than %d bytes", ErrDenied, maxJWTBytes)
	}

	sum := a.keyed(fmt.Append(nil, a.clock.Now().Unix()/60, " ", text))
	a.mu.Lock()
	id, cached := a.mu.jwts[sum]
	a.mu.Unlock()
	if cached {
		return a.unexpired(id)
	}
	issuer, err := openid.Issuer(text)
	if err != nil {
		return Identity{}, ErrDenied
	}
	p := a.providers[issuer]
	if p == nil || len(p.Audiences) == 0 {
		return Identity{}, fmt.Errorf("%w: bearer JWTs of the issuer %.100q are not accepted", ErrDenied, issuer)
	}
	claims, err := p.client.Verify(text, p.Audiences)
	if err != nil {
		return Identity{}, providerError(err)
	}
	if id, err = a.matchClaims(p, claims); err != nil {
		return id, err
	}
	id.expires = claims.Expiry.Unix()
	remember(a, a.mu.jwts, sum, id)
	return a.unexpired(id)
}

func (a *Authenticator) matchClaims(p *provider, c *openid.Claims) (Identity, error) {
	if c.Subject == "" || len(c.Subject) > maxClaim {
		return Identity{}, fmt.Errorf("%w: the token's subject must have 1 to %d bytes", ErrDenied, maxClaim)
	}
	name := c.Subject
	if names := c.Strings(p.NameClaim); len(names) == 1 && len(names[0]) <= maxClaim {
		name = names[0]
	}
	id, err := a.match(p.mappings, name, []string{c.Subject}, c.Strings(p.GroupsClaim))
	switch {
	case err != nil && c.IsUnverified(p.GroupsClaim):
		err = fmt.Errorf("%w: the provider has not verified the claim %q of the subject %q", ErrNoMapping, p.GroupsClaim, c.Subject)
	case err != nil && c.IsOmitted(p.GroupsClaim):
		err = overageError{c.Subject}
	}
	return id, err
}

// overageError is an ErrNoMapping for a subject whose groups are unknown.
type overageError struct{ subject string }

func (e overageError) Error() string {
	return fmt.Sprintf("the provider has omitted the groups of the subject %q because there are too many (group overage); "+
		"configure it to send only the groups that are assigned to the application, or use app roles with groups-claim: roles", e.subject)
}

func (overageError) Unwrap() error { return ErrNoMapping }

// CollectMetrics sends the metrics of the providers, which DescribeMetrics describes. a may be nil.
func (a *Authenticator) CollectMetrics(ch chan<- prometheus.Metric) {
	if a == nil {
		return
	}
	for _, p := range a.providers {
		p.client.CollectMetrics(ch)
	}
	a.collectTokenUse(ch)
}

// DescribeMetrics sends the descriptions of the metrics of any Authenticator.
func DescribeMetrics(ch chan<- *prometheus.Desc) {
	openid.DescribeMetrics(ch)
	ch <- lastUsedDesc()
}

// providerError wraps an error of the package openid in ErrDenied, unless it is ErrUnavailable.
func providerError(err error) error {
	if err == nil || errors.Is(err, ErrUnavailable) {
		return err
	}
	return fmt.Errorf("%w: %w", ErrDenied, err)
}
