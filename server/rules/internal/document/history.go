package document

import (
	"cmp"
	"errors"
	"net/url"
	"slices"
	"strings"

	"github.com/strandline-db/strandline/server/internal/versioned"
)

// OwnedVersion is an earlier version of a document with its owner.
type OwnedVersion struct {
	versioned.Entry
	Team   string `json:"team"`
	Tenant string `json:"tenant,omitempty"`
}

// tenantPrefixes returns the prefixes of the IDs in a team's set that can belong to a tenant; see Record.EffectiveTenant.
func tenantPrefixes(tenant string) []string {
	return slices.Compact([]string{url.PathEscape(tenant) + "/", "/"})
}

// Versions returns the visible earlier versions of a document or, if its ID is empty, the last version of each deleted
// document of the team and the tenant. The newest is first.
func (s Store) Versions(name Name, visible func(*Record) bool) ([]versioned.Entry, error) {
	set := s.set(name.Kind, name.Team)
	list := []versioned.Entry{}
	for _, prefix := range tenantPrefixes(name.Tenant) {
		var setID string
		if name.ID != "" {
			setID = prefix + name.ID
		}
		all, err := set.Versions(setID)
		if err != nil {
			return nil, err
		}

		for _, e := range all {
			if !strings.HasPrefix(e.ID, prefix) {
				continue
			}
			_, err := s.readVersion(set, e.ID, e.Version, visible)
			if !errors.Is(err, versioned.ErrNoVersion) {
				e.ID = strings.TrimPrefix(e.ID, prefix)
				list = append(list, e)
			}
		}
	}

	slices.SortStableFunc(list, func(a, b versioned.Entry) int { return cmp.Compare(b.Replaced, a.Replaced) })
	return list, nil
}

// ReadVersion returns an earlier version of a document. The error is versioned.ErrNoVersion if it does not exist or is not
// visible. A corrupt version is returned with Record.Err.
func (s Store) ReadVersion(name Name, version string, visible func(*Record) bool) (*Record, error) {
	set := s.set(name.Kind, name.Team)
	for _, prefix := range tenantPrefixes(name.Tenant) {
		r, err := s.readVersion(set, prefix+name.ID, version, visible)
		if !errors.Is(err, versioned.ErrNoVersion) {
			return r, err
		}
	}
	return nil, versioned.ErrNoVersion
}

func (s Store) readVersion(set *versioned.Set, setID, version string, visible func(*Record) bool) (*Record, error) {
	e, value, err := set.ReadVersion(setID, version)
	if err != nil {
		return nil, err
	}

	r := s.Decode(set.Prefix+e.ID, e.Version, value)
	if !visible(r) {
		return nil, versioned.ErrNoVersion
	}
	return r, nil
}

// TeamsWithHistory returns the teams that have earlier versions of a kind of document.
func (s Store) TeamsWithHistory(kind string) []string {
	var teams []string
	prefix := historyPrefix + kind + "/"
	for _, r := range s.Records.Records(prefix) {
		escaped, _, _ := strings.Cut(strings.TrimPrefix(r.Key, prefix), "/")
		if team, err := url.PathUnescape(escaped); err == nil {
			teams = append(teams, team)
		}
	}

	slices.Sort(teams)
	return slices.Compact(teams)
}

// Deleted returns the last version of each visible document of the teams that is not one of the current documents. The newest
// is first.
func (s Store) Deleted(kind string, teams []string, current []*Record, visible func(*Record) bool) ([]OwnedVersion, error) {
	// A document can have two keys; see Record.Twin.
	identity := func(r *Record) Name { return Name{Team: r.Team, Tenant: r.EffectiveTenant, ID: r.ID} }
	skip := map[Name]bool{}
	for _, r := range current {
		skip[identity(r)] = true
	}

	list := []OwnedVersion{}
	for _, team := range teams {
		set := s.set(kind, team)
		entries, err := set.Versions("")
		if err != nil {
			return nil, err
		}

		for _, e := range entries {
			r, err := s.readVersion(set, e.ID, e.Version, func(r *Record) bool { return !skip[identity(r)] && visible(r) })
			if errors.Is(err, versioned.ErrNoVersion) { // A concurrent save can also have removed it.
				continue
			}
			if err != nil {
				return nil, err
			}

			skip[identity(r)] = true
			e.ID = r.ID
			list = append(list, OwnedVersion{Entry: e, Team: r.Team, Tenant: r.EffectiveTenant})
		}
	}

	slices.SortStableFunc(list, func(a, b OwnedVersion) int { return cmp.Compare(b.Replaced, a.Replaced) })
	return list, nil
}
