package dashboards

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/strandline-db/strandline/server/internal/versioned"
)

// Each calls fn with the YAML of every dashboard of every team, including files and built-in dashboards. The
// team of a shared dashboard is empty. The error describes the dashboards that could not be read.
func (s *Service) Each(fn func(team, id string, text []byte)) error {
	files, err := s.folder.read()
	for _, e := range slices.Concat(files, *s.shipped.Load()) {
		if e.text == nil {
			err = errors.Join(err, fmt.Errorf("dashboard %s: %s", e.ID, e.Error))
			continue
		}
		fn("", e.ID, e.text)
	}
	for _, r := range slices.Concat(s.o.Store.Records(prefix), s.o.Store.Records("team-"+prefix)) {
		text, unpackErr := versioned.Unpack(r.Value)
		if unpackErr != nil {
			err = errors.Join(err, fmt.Errorf("record %s: %w", r.Key, unpackErr))
			continue
		}
		parts, team := strings.Split(r.Key, "/"), ""
		if len(parts) == 3 {
			team, _ = url.PathUnescape(parts[1]) // escaped by ofTeam
		}
		fn(team, parts[len(parts)-1], text)
	}
	return err
}
