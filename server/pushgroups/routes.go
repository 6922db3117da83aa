package pushgroups

import (
	"cmp"
	"context"
	"encoding/base64"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/routing"
	"github.com/strandline-db/strandline/shard/model/scope"
)

const listPath = "/api/v1/status/push_groups"

// ListedGroup describes a group.
type ListedGroup struct {
	Labels   map[string]string `json:"labels"`
	Path     string            `json:"path"` // at which the group can be deleted
	Team     string            `json:"team,omitempty"`
	Series   int               `json:"series"`
	LastPush time.Time         `json:"lastPush"`
}

// Routes returns the route that lists the groups. See [server.Feature].
func (s *Service) Routes() []routing.Route {
	return routing.Declare(routing.Status, "", []routing.Route{{
		Methods: []string{"GET"}, Path: listPath,
		Summary: "List the groups of Pushgateway clients, starting with the oldest push",
		Role:    auth.Read, Scoped: true, Admission: routing.QueuedSeparately,
		Strict:   true,
		Response: []ListedGroup{},
		Data:     s.list,
	}})
}

// list returns the groups whose series are all in the scope of the request.
func (s *Service) list(ctx context.Context, _ routing.Params) (any, error) {
	keys := s.newKeyMapper()
	within := scope.Of(ctx)
	listed := []ListedGroup{}
	for _, r := range s.records() {
		h, _, err := decodeHeader(r.Value)
		if err != nil {
			continue
		}

		// Only a scope requires the series.
		if within != nil {
			if g := groupOf(r); g.err != nil || !keys.isWithin(g, within) {
				continue
			}
		}
		listed = append(listed, ListedGroup{
			Labels: h.Labels, Path: pathOf(h.Labels), Team: h.Team, Series: h.Series, LastPush: time.UnixMilli(h.PushedAt).UTC()})
	}

	slices.SortStableFunc(listed, func(a, b ListedGroup) int {
		return cmp.Or(a.LastPush.Compare(b.LastPush), strings.Compare(a.Path, b.Path))
	})
	return listed, nil
}

// pathOf returns the Pushgateway path with some grouping labels.
func pathOf(grouping map[string]string) string {
	path := "/metrics" + segmentsOf("job", grouping["job"])
	for _, name := range slices.Sorted(maps.Keys(grouping)) {
		if name != "job" {
			path += segmentsOf(name, grouping[name])
		}
	}
	return path
}

func segmentsOf(name, value string) string {
	// Clients and proxies would normalize a value that consists of dots.
	if url.PathEscape(value) == value && strings.Trim(value, ".") != "" {
		return "/" + url.PathEscape(name) + "/" + value
	}
	return "/" + url.PathEscape(name) + "@base64/" + base64.RawURLEncoding.EncodeToString([]byte(value))
}
