package config

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/textfile"
)

// AuthOptions returns the settings that determine who has access, or nil if no credentials are configured.
func (c *Config) AuthOptions() *auth.Options {
	if len(c.Users)+len(c.Tokens)+len(c.OIDCProviders)+len(c.ClientCertificates) == 0 {
		return nil
	}
	return &auth.Options{Users: c.Users, Tokens: c.Tokens, Providers: c.OIDCProviders, Certificates: c.ClientCertificates, Teams: c.Teams, TenantLabel: c.TenantLabel,
		SessionLength: c.SessionLength, ProviderSessionLength: c.OIDCSessionLength}
}

func (c *Config) checkAccess() (errs []error) {
	if o := c.AuthOptions(); o != nil {
		if _, err := auth.New(o); err != nil {
			errs = append(errs, fmt.Errorf("%w: %w", ErrBadValue, err))
		}
	} else if len(c.Teams) > 0 {
		errs = append(errs, fmt.Errorf("teams: %w: no user, token or mapping is configured, so every client would have access to all series", ErrBadValue))
	}

	if c.ExternalURL == "" && slices.ContainsFunc(c.OIDCProviders, func(p auth.Provider) bool { return p.ClientID != "" }) {
		errs = append(errs, fmt.Errorf("oidc-providers: %w: client-id requires external-url, the URL at which users open the web UI", ErrBadValue))
	}
	if (c.TLSClientCA == "") != (len(c.ClientCertificates) == 0) || c.TLSClientCA != "" && c.TLSCert == "" {
		errs = append(errs, fmt.Errorf("tls-client-ca and client-certificates: %w: set both or neither; they also require tls-cert", ErrBadValue))
	}
	return errs
}

func sessionLength(field func(*Config) *time.Duration) setter {
	return func(c *Config, s string) error {
		if err := duration(field, false)(c, s); err != nil || *field(c) >= time.Minute && *field(c) <= auth.SessionLife {
			return err
		}
		return errors.New("must be between 1m and 30d")
	}
}

// oidcProviders reads the setting oidc-providers.
func (c *Config) oidcProviders(n *yaml.Node) (errs []error) {
	const where = "oidc-providers: "
	if n.Kind != yaml.SequenceNode {
		return []error{fmt.Errorf("line %d: %s%w: expected a list", n.Line, where, ErrBadValue)}
	}
	for _, item := range n.Content {
		var p auth.Provider
		table := map[string]func(*yaml.Node) []error{"mappings": mappings(where+"mappings", &p.Mappings)}
		for key, field := range map[string]any{
			"issuer": &p.Issuer, "ca-file": &p.CA, "token-file": &p.TokenFile, "client-id": &p.ClientID, "client-secret-file": &p.ClientSecret,
			"oauth-scopes": &p.OAuthScopes, "audiences": &p.Audiences, "name-claim": &p.NameClaim, "groups-claim": &p.GroupsClaim,
		} {
			table[key] = func(v *yaml.Node) []error {
				if err := providerValue(v, key, field); err != nil {
					return []error{fmt.Errorf("line %d: %s%s: %w: %w", v.Line, where, key, ErrBadValue, err)}
				}
				if key == "ca-file" || key == "client-secret-file" {
					c.providerFiles = append(c.providerFiles, v.Value)
				}
				return nil
			}
		}
		errs = append(errs, mapping(item, where, table)...)
		c.OIDCProviders = append(c.OIDCProviders, p)
	}
	return errs
}

// providerValue decodes v into field, which is a *string or a *[]string. It replaces the path of a CA or a secret with its contents.
func providerValue(v *yaml.Node, key string, field any) (err error) {
	text, isString := field.(*string)
	switch err = v.Decode(field); {
	case err != nil && !isString:
		return errors.New("expected a list of strings")
	case err != nil || isString && *text == "":
		return errors.New("expected a single value")
	case key == "token-file":
		_, err = os.Stat(*text)
	case strings.HasSuffix(key, "-file"):
		if *text, err = textfile.Secret(*text); err == nil && *text == "" {
			return errors.New("the file is empty")
		}
	}
	return err
}

// mappings returns the reader of a list of mappings.
func mappings(name string, into *[]auth.Mapping) func(*yaml.Node) []error {
	return func(n *yaml.Node) []error {
		return list(n, name, func(m map[string]string) {
			*into = append(*into, auth.Mapping{Group: m["group"], Subject: m["subject"], Role: roleOf(m), Limits: limitsOf(m), Team: m["team"],
				Scope: scopeOf(m), Everything: m[everything] != ""})
		}, func(m map[string]string) error {
			if (m["group"] == "") == (m["subject"] == "") {
				return errors.New("set either group or subject")
			}
			return roleFault(m)
		}, append(limitKeys(), "group?", "subject?", "role", "team?", "scope?")...)
	}
}

// sharedProviders omits how a node connects to a provider.
func (c *Config) sharedProviders() SharedValue {
	items := map[string]string{}
	for _, p := range c.OIDCProviders {
		items[p.Issuer] = fmt.Sprintf("%q %x %q %q %q %q %s", p.ClientID, sha256.Sum256([]byte(p.ClientSecret)), joinSet(p.OAuthScopes),
			joinSet(p.Audiences), p.NameClaim, p.GroupsClaim, sharedMappings(p.Mappings).Contents)
	}
	return sharedItems(items, "provider")
}

// sharedMappings depends on the order of the mappings, because the first match applies.
func sharedMappings(list []auth.Mapping) SharedValue {
	return SharedValue{Summary: countOf(len(list), "mapping"), Contents: strings.Join(mapSlice(list, func(m auth.Mapping) string {
		return fmt.Sprintf("%q %q %s %s", m.Group, m.Subject, m.Role, limitsContents(m.Limits)) + scopeContents(m.Team, m.Scope)
	}), "\n")}
}
