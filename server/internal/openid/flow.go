package openid

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
)

// Flow is one authorization code flow with PKCE. It must be the same for AuthURL and Exchange.
type Flow struct {
	ClientID, ClientSecret, RedirectURL string
	Scopes                              []string // in addition to openid
	State, Nonce, Verifier              string   // unpredictable; Verifier has at least 43 characters
}

func (p *Provider) config(f *Flow) (*oidc.Provider, *oauth2.Config, error) {
	s := p.current()
	if s.discovery == nil {
		if s = p.refreshed(); s.discovery == nil {
			return nil, nil, fmt.Errorf("%w: %w", ErrUnavailable, s.err)
		}
	}
	return s.discovery, &oauth2.Config{ClientID: f.ClientID, ClientSecret: f.ClientSecret, RedirectURL: f.RedirectURL,
		Endpoint: s.discovery.Endpoint(), Scopes: append([]string{oidc.ScopeOpenID}, f.Scopes...)}, nil
}

// AuthURL returns the URL at which the user signs in to the provider.
func (p *Provider) AuthURL(f *Flow) (string, error) {
	_, config, err := p.config(f)
	if err != nil {
		return "", err
	}
	return config.AuthCodeURL(f.State, oidc.Nonce(f.Nonce), oauth2.S256ChallengeOption(f.Verifier)), nil
}

// Exchange redeems an authorization code and returns the claims of the ID token. If that lacks the optional
// or the required claim, it adds those of the UserInfo endpoint. required may be empty. The caller must have checked the state.
func (p *Provider) Exchange(ctx context.Context, f *Flow, code, optional, required string) (*Claims, error) {
	discovery, config, err := p.config(f)
	if err != nil {
		return nil, err
	}
	if !p.exchanges.AllowN(p.clock.Now(), 1) {
		return nil, fmt.Errorf("%w: too many sign-in attempts", ErrUnavailable)
	}
	ctx = oidc.ClientContext(ctx, p.client)
	var tokens *oauth2.Token
	var rejected *oauth2.RetrieveError
	// oauth2's own detection retries after any error, and then reports an expired code as invalid_client.
	for _, config.Endpoint.AuthStyle = range []oauth2.AuthStyle{oauth2.AuthStyleInHeader, oauth2.AuthStyleInParams} {
		tokens, err = config.Exchange(ctx, code, oauth2.VerifierOption(f.Verifier))
		if rejected, _ = errors.AsType[*oauth2.RetrieveError](err); rejected == nil || rejected.ErrorCode == "invalid_grant" || rejected.Response.StatusCode >= 500 {
			break
		}
	}
	isRejected := rejected != nil && rejected.Response.StatusCode < 500
	// Anyone can present an invalid code, so that is not a failure of the provider.
	p.token.count(err != nil && (!isRejected || rejectsClient(rejected)))
	if isRejected {
		return nil, fmt.Errorf("the provider rejected the authorization code: %s %.100q", rejected.Response.Status, rejected.ErrorCode)
	} else if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	text, _ := tokens.Extra("id_token").(string)
	c, err := p.Verify(text, []string{f.ClientID})
	if err != nil {
		return nil, err
	}
	if c.nonce != f.Nonce {
		return nil, errors.New("the ID token has the nonce of another sign-in")
	}
	if party, _ := c.token["azp"].(string); party != "" && party != f.ClientID {
		return nil, fmt.Errorf("the ID token was issued to another client (azp is %.100q)", party)
	}
	incomplete := required != "" && len(c.Strings(required)) == 0 && !c.IsOmitted(required) && !c.IsUnverified(required)
	mayBeUnverified := required == "email" && c.token["email_verified"] == nil
	if (incomplete || mayBeUnverified || len(c.Strings(optional)) == 0 || c.IsOmitted(required)) && discovery.UserInfoEndpoint() != "" {
		err := c.addUserInfo(ctx, discovery, tokens)
		p.userInfo.count(err != nil && incomplete)
		if incomplete { // AD FS rejects its own access tokens there.
			return c, err
		}
	}
	return c, nil
}

// rejectsClient reports whether the token endpoint would reject any code, for example because the client secret has expired.
func rejectsClient(e *oauth2.RetrieveError) bool {
	if e.ErrorCode == "" {
		return e.Response.StatusCode != http.StatusBadRequest
	}
	return e.ErrorCode == "invalid_client" || e.ErrorCode == "unauthorized_client"
}

func (c *Claims) addUserInfo(ctx context.Context, discovery *oidc.Provider, tokens *oauth2.Token) error {
	info, err := discovery.UserInfo(ctx, oauth2.StaticTokenSource(tokens))
	if err != nil {
		return fmt.Errorf("%w: UserInfo: %w", ErrUnavailable, err)
	}
	if info.Subject != c.Subject {
		return errors.New("the UserInfo response is for another subject")
	}
	return info.Claims(&c.userInfo)
}
