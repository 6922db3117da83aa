package dashboards

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/shard/model"
)

const historyPath = "/api/v1/dashboard_versions"

// historyPrefix starts the keys of earlier versions, which continue with "ID/VERSION". The value is a
// pastVersion as one line of JSON, followed by the value that the dashboard's record had.
const historyPrefix = "dashboard-versions/"

// Limits of each team's history, which every node keeps in memory. Concurrent saves can exceed the totals by
// one version each, until the next save.
const (
	maxVersions        = 20 // per dashboard
	maxHistoryVersions = 5000
	maxHistoryBytes    = 16 << 20
)

// pastVersion is a version of a stored dashboard that was replaced or deleted.
type pastVersion struct {
	ID        string     `json:"id"`
	Version   string     `json:"version"`
	Title     string     `json:"title"`
	Saved     int64      `json:"saved,omitempty"`     // Unix time; zero if unknown
	Replaced  int64      `json:"replaced"`            // Unix time of the save or deletion that ended it
	Dashboard *Dashboard `json:"dashboard,omitempty"` // only if this version was requested
}

type historyResponse struct {
	Versions []pastVersion `json:"versions"` // newest first
}

func (s *teamService) historyKey(id string, rev uint64) string {
	return fmt.Sprintf("%s%s/%d", s.historyPrefix, id, rev)
}

// history returns the records of earlier versions whose keys have the prefix, newest first.
func (s *Service) history(keyPrefix string) []model.Record {
	records := s.o.Store.Records(keyPrefix)
	slices.SortFunc(records, func(a, b model.Record) int { return cmp.Compare(b.Rev, a.Rev) })
	return records
}

// archive returns the changes that add a dashboard's record to the history and delete the oldest
// versions beyond the limits.
func (s *teamService) archive(id string, r *model.Record) ([]model.Change, error) {
	header, err := json.Marshal(pastVersion{ID: id, Version: version(r), Title: fmt.Sprintf("%.200s", storedEntry(r).Title),
		Saved: savedAt(r.Value), Replaced: time.Now().Unix()})
	if err != nil {
		return nil, err
	}
	value := slices.Concat(header, []byte("\n"), r.Value)
	changes := []model.Change{{Key: s.historyKey(id, r.Rev), Value: value}}
	own, total, size := 1, 1, len(value)
	for _, old := range s.history(s.historyPrefix) {
		keep := true
		if strings.HasPrefix(old.Key, s.historyPrefix+id+"/") {
			own++
			keep = own <= maxVersions
		}
		if keep {
			total, size = total+1, size+len(old.Value)
			keep = total <= maxHistoryVersions && size <= maxHistoryBytes
		}
		if !keep && old.Key != changes[0].Key {
			changes = append(changes, model.Change{Key: old.Key, Delete: true})
		}
	}
	return changes, nil
}

// decodeVersion splits a history record into its header and the compressed dashboard.
func decodeVersion(r *model.Record) (v pastVersion, packed []byte, err error) {
	header, packed, _ := bytes.Cut(r.Value, []byte("\n"))
	if err := json.Unmarshal(header, &v); err != nil {
		return v, nil, fmt.Errorf("record %q: %w", r.Key, err)
	}
	return v, packed, nil
}

// versions returns the earlier versions of a dashboard or, if id is empty, the last version of each
// deleted dashboard.
func (s *teamService) versions(id string) ([]pastVersion, error) {
	keyPrefix, skip := s.historyPrefix+id+"/", map[string]bool{}
	if id == "" {
		keyPrefix = s.historyPrefix
		for _, r := range s.o.Store.Records(s.prefix) {
			skip[strings.TrimPrefix(r.Key, s.prefix)] = true
		}
	}
	list := []pastVersion{}
	for _, r := range s.history(keyPrefix) {
		v, _, err := decodeVersion(&r)
		if err != nil {
			return nil, err
		}
		if !skip[v.ID] {
			list = append(list, v)
		}
		skip[v.ID] = id == ""
	}
	return list, nil
}

// readVersion returns a list of one earlier version, with its dashboard.
func (s *teamService) readVersion(id, version string) ([]pastVersion, error) {
	r, ok := s.recordAt(s.historyPrefix + id + "/" + version)
	if !ok {
		return nil, errNoVersion
	}
	v, packed, err := decodeVersion(&r)
	if err != nil {
		return nil, err
	}
	text, err := unpack(packed)
	if err != nil {
		return nil, err
	}
	v.Dashboard, err = Parse("", text)
	return []pastVersion{v}, err
}

// deleteHistory permanently deletes the earlier versions of a dashboard.
func (s *teamService) deleteHistory(ctx context.Context, id string) error {
	if !validID(id) {
		return ErrBadID
	}
	c := &model.RecordChange{}
	for _, r := range s.o.Store.Records(s.historyPrefix + id + "/") {
		c.Changes = append(c.Changes, model.Change{Key: r.Key, Delete: true})
	}
	if len(c.Changes) == 0 {
		return errNoVersion
	}
	return s.o.Store.ChangeRecords(ctx, c)
}

// handleHistory serves historyPath.
func (s *teamService) handleHistory(rc *fasthttp.RequestCtx) {
	id, version := string(rc.QueryArgs().Peek("dashboard")), string(rc.QueryArgs().Peek("version"))
	var data any
	var list []pastVersion
	var err error
	switch {
	case rc.IsOptions():
		rc.SetStatusCode(fasthttp.StatusNoContent)
		return
	case rc.IsDelete() && version != "":
		err = &query.Error{Kind: query.BadData, Err: fmt.Errorf("single versions cannot be deleted: omit version to delete all earlier versions of %.64q", id)}
	case rc.IsDelete():
		ctx, cancel := context.WithTimeout(context.Background(), storeTimeout)
		defer cancel()
		data, err = changeResponse{ID: id}, s.deleteHistory(ctx, id)
	case !rc.IsGet():
		api.NotAllowed(rc, "GET, DELETE, OPTIONS")
		return
	case version == "":
		list, err = s.versions(id)
		data = historyResponse{list}
	default:
		list, err = s.readVersion(id, version)
		data = historyResponse{list}
	}
	if err != nil {
		api.Fail(rc, kind(err))
		return
	}
	succeed(rc, data, nil)
}
