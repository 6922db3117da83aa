package auth

import (
	"crypto/x509"
	"fmt"
	"slices"

	"github.com/strandline-db/strandline/server/quota"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// Mapping grants access to the clients that a provider or a CA has authenticated. Exactly one of Group and
// Subject is set. Only one mapping of a list applies to a request, so roles and scopes are never combined. That is
// the first match, unless the request chooses a team; see Authenticator.Choices.
type Mapping struct {
	Group, Subject string
	Role           Role
	Limits         quota.Limits // for each subject
	Team           string
	Scope          *scope.Scope // nil: all series
	Everything     bool         // confirms that Scope is meant to be nil
}

// source is where an Identity comes from.
type source uint8

const (
	local          source = iota // a user or token
	signInProvider               // a mapping of the provider at which browsers sign in
	external                     // any other mapping; it never has a session
)

// mapping is a Mapping with its key in Authenticator.known.
type mapping struct {
	Mapping
	entry entry
}

// addMappings registers an ordered list of mappings. The entry of each one depends on seed and on the groups and
// subjects up to its own. So a session need not contain groups: while its entry exists, the same mapping is
// still the first match, and its current role, team and scope apply.
func (a *Authenticator) addMappings(list []Mapping, from source, issuer, seed string) (added []mapping, err error) {
	e := entryOf("mappings", "", seed)
	for i, m := range list {
		if (m.Group == "") == (m.Subject == "") || !known(m.Role) {
			return nil, fmt.Errorf("mapping %d requires a role and either a group or a subject", i+1)
		}
		name := fmt.Sprintf("%s group=%q subject=%q", issuer, m.Group, m.Subject)
		if slices.ContainsFunc(list[:i], func(x Mapping) bool { return x.Group == m.Group && x.Subject == m.Subject }) {
			return nil, fmt.Errorf("mapping %d repeats an earlier one and would never apply; list all selectors in one scope", i+1)
		}
		e = entryOf("mapping", string(e[:]), name)
		a.known[e] = Identity{Role: m.Role, Limits: m.Limits, Team: m.Team, Scope: m.Scope, everything: m.Everything, entry: e, source: from, mapping: name}
		added = append(added, mapping{m, e})
	}
	return added, nil
}

// match returns the identity for the first matching mapping. With ErrNoMapping, it returns only the name.
func (a *Authenticator) match(list []mapping, name string, subjects, groups []string) (Identity, error) {
	var entries []entry
	for _, m := range list {
		if m.Subject != "" && slices.Contains(subjects, m.Subject) || m.Group != "" && slices.Contains(groups, m.Group) {
			entries = append(entries, m.entry)
			if !a.allowsChoice(a.known[m.entry]) || len(entries) == maxMatches {
				break
			}
		}
	}
	if entries == nil {
		return Identity{Name: name}, fmt.Errorf("%w: subject %q, groups %.500s", ErrNoMapping, subjects[0], fmt.Sprintf("%q", groups))
	}
	id := a.known[entries[0]]
	id.Name = name
	id.Subject = subjects[0]
	if len(entries) > 1 {
		id.matches = &matches{entries}
	}
	return id, nil
}

// HasMappings reports whether any provider or client certificate grants access.
func (a *Authenticator) HasMappings() bool { return len(a.providers)+len(a.certificates) > 0 }

// AcceptsCertificates reports whether any client certificates are mapped.
func (a *Authenticator) AcceptsCertificates() bool { return len(a.certificates) > 0 }

// IdentifyCertificate returns the caller for a client certificate whose chain TLS has verified, or fails with
// ErrDenied or ErrNoMapping. The subjects of a certificate are its common name and its URI and DNS names, and
// its groups are its organizations.
func (a *Authenticator) IdentifyCertificate(cert *x509.Certificate) (Identity, error) {
	var subjects []string
	if cert.Subject.CommonName != "" {
		subjects = append(subjects, cert.Subject.CommonName)
	}
	for _, uri := range cert.URIs {
		subjects = append(subjects, uri.String())
	}
	if subjects = append(subjects, cert.DNSNames...); len(subjects) == 0 {
		return Identity{}, fmt.Errorf("%w: the client certificate has no name", ErrDenied)
	}
	id, err := a.match(a.certificates, subjects[0], subjects, cert.Subject.Organization)
	if err != nil {
		return id, err
	}
	id.expires = cert.NotAfter.Unix() // A connection can outlive its certificate.
	return a.unexpired(id)
}
