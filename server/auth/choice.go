package auth

import (
	"crypto/hmac"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
)

const (
	// maxMatches limits the mappings among which a subject can choose, and so the size of a cookie.
	maxMatches = 100
	// proofSize is the size of the truncated signature that proves a match to a session.
	proofSize = 16
)

// ErrNotMember means that a request has chosen a team that its credentials cannot use. 403.
var ErrNotMember = errors.New("the chosen team is not available to these credentials")

// matches has the entries of the mappings that match a subject, in the order of their list. It is immutable.
type matches struct{ entries []entry }

// allowsChoice reports whether the mappings after m can also apply. They cannot after a mapping without a listed
// team, because an operator can put that first to restrict a group.
func (a *Authenticator) allowsChoice(m Identity) bool {
	t := a.teams[m.Team]
	return t != nil && t.isListed
}

// Choices returns the caller as a member of each team that it can choose, with the first mapping that matches for
// that team. The first one applies by default. The result is empty unless there are several.
func (a *Authenticator) Choices(id Identity) (choices []Identity) {
	if id.matches == nil {
		return nil
	}
	for _, e := range id.matches.entries {
		choice, ok := a.known[e]
		if !ok || !a.allowsChoice(choice) {
			break
		}
		if slices.ContainsFunc(choices, func(earlier Identity) bool { return earlier.Team == choice.Team }) {
			continue
		}
		choice.Name = id.Name
		choice.Subject = id.Subject
		choice.expires = id.expires
		choice.session = id.session
		choice.matches = id.matches
		choices = append(choices, choice)
	}
	if len(choices) == 1 {
		return nil
	}
	return choices
}

// ChooseTeam returns the caller as a member of a team, or only its name and ErrNotMember. An admin without a scope can choose
// any of ManagedTeams.
func (a *Authenticator) ChooseTeam(id Identity, team string) (Identity, error) {
	team = a.TeamID(team)
	if team == id.Team {
		return id, nil
	}
	var available []string
	for _, choice := range a.Choices(id) {
		if choice.Team == team {
			return choice, nil
		}
		available = append(available, choice.Team)
	}
	if member, ok := a.actFor(id, team); ok {
		return member, nil
	}
	if available == nil && id.Team != "" {
		available = []string{id.Team}
	}
	return Identity{Name: id.Name}, fmt.Errorf("%w: %.100q is not one of %.500s", ErrNotMember, team, fmt.Sprintf("%q", available))
}

// holdsChoice reports whether the mapping of an identity is the first match, or can still be chosen.
func (a *Authenticator) holdsChoice(id Identity) bool {
	if id.matches == nil || id.matches.entries[0] == id.entry {
		return true
	}
	return slices.ContainsFunc(a.Choices(id), func(choice Identity) bool { return choice.entry == id.entry })
}

// nextProof signs the entry of a mapping and the proof of the previous match, so that no match can be skipped.
func nextProof(key []byte, e entry, previous []byte) []byte {
	return sign(key, entryOf("match", "", string(e[:])), previous)[:proofSize]
}

// proveMatches returns the proofs of the matches after the first, for the session with a signature.
func proveMatches(key, signature []byte, m *matches) string {
	var proofs []byte
	previous := signature
	for _, e := range m.entries[1:] {
		previous = nextProof(key, e, previous)
		proofs = append(proofs, previous...)
	}
	return base64.RawURLEncoding.EncodeToString(proofs)
}

// provenMatches is the inverse of proveMatches. It ignores all proofs from the first one that is invalid or whose
// mapping is not in the list.
func provenMatches(key, signature []byte, first entry, list []mapping, text string) *matches {
	proofs, err := base64.RawURLEncoding.Strict().DecodeString(text)
	if err != nil || len(proofs) == 0 {
		return nil
	}
	m := &matches{[]entry{first}}
	previous := signature
	for i := 0; i < len(list) && len(proofs) >= proofSize; i++ {
		if proof := nextProof(key, list[i].entry, previous); hmac.Equal(proof, proofs[:proofSize]) {
			m.entries = append(m.entries, list[i].entry)
			previous = proof
			proofs = proofs[proofSize:]
		}
	}
	return m
}
