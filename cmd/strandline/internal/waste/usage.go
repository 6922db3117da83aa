package waste

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"slices"
	"time"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/wal/clock"
	"github.com/strandline-db/strandline/wal/vfs"
)

const (
	fileVersion = 1
	// The usage is saved every saveInterval, and within checkInterval after the first read of a metric.
	saveInterval, checkInterval = 5 * time.Minute, time.Second
	// maxGap is the maximum age of a file whose usage is still complete. An older release may have served
	// queries in the meantime, or the directory may have been restored from a copy.
	maxGap = time.Hour
)

// usageFile is the content of Options.File, in JSON.
type usageFile struct {
	Version int
	Members []string
	Saved   time.Time
	query.UsageSnapshot
}

func decodeUsageFile(b []byte) (f usageFile, err error) {
	if err = json.Unmarshal(b, &f); err == nil && (f.Version != fileVersion || f.Since.IsZero()) {
		err = errors.New("unknown format")
	}
	return f, err
}

func (s *Service) load() {
	var f usageFile
	b, err := vfs.ReadFile(s.o.FS, s.o.File)
	if err == nil {
		f, err = decodeUsageFile(b)
	}
	if err == nil {
		if time.Since(f.Saved) > maxGap {
			f.Since = time.Now()
		}
		s.o.Query.RestoreUsage(f.UsageSnapshot)
		s.mu.members = f.Members
	} else if !errors.Is(err, fs.ErrNotExist) {
		s.o.Logger.Warn("failed to read the saved metric usage; it is recorded from now on", "file", s.o.File, "err", err)
	}
}

func (s *Service) keepSaving() {
	var saved time.Time
	var savedVersion uint64
	for pause := checkInterval; clock.Sleep(s.ctx, clock.Real{}, pause); {
		start, version := time.Now(), s.o.Query.UsageVersion()
		if _, changed := s.checkMembers(); !changed && version == savedVersion && start.Sub(saved) < saveInterval {
			pause = clock.UntilMultiple(time.Now(), checkInterval)
		} else if s.save() {
			saved = start
			savedVersion = version
			pause = min(max(checkInterval, pauseFactor*time.Since(start)), time.Minute)
		} else {
			pause = time.Minute
		}
	}
}

func (s *Service) save() (ok bool) {
	members, _ := s.checkMembers()
	b, err := json.Marshal(usageFile{fileVersion, members, time.Now(), s.localUsage()})
	if err == nil {
		err = vfs.WriteFile(s.o.FS, s.o.File, b)
	}
	if err != nil {
		s.o.Logger.Warn("failed to save the metric usage; recent reads will be missing after a restart", "file", s.o.File, "err", err)
	}
	return err == nil
}

// checkMembers returns the members of the cluster, and records the time if one has left since the last call.
func (s *Service) checkMembers() (members []string, changed bool) {
	members = slices.Sorted(maps.Keys(s.o.Node.Members()))

	s.mu.Lock()
	defer s.mu.Unlock()
	if len(members) == 0 || slices.Equal(members, s.mu.members) {
		return s.mu.members, false
	}
	if slices.ContainsFunc(s.mu.members, func(name string) bool { return !slices.Contains(members, name) }) {
		s.mu.memberLeft = time.Now()
	}
	s.mu.members = members
	return members, true
}

// localUsage returns the usage of this node. The reads of a node that has left the cluster are lost, so the
// sum is complete only since then.
func (s *Service) localUsage() query.UsageSnapshot {
	u := s.o.Query.UsageSnapshot()
	s.checkMembers()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.memberLeft.After(u.Since) {
		u.Since = s.mu.memberLeft
	}
	return u
}

// Usage returns the reads that each node has recorded, and the error of each node that is missing.
func (s *Service) Usage(ctx context.Context) ([]query.UsageSnapshot, map[string]error) {
	peers, missing := callUsage.OnOthers(ctx, s.o.Node, httpjson.NoQuery{})
	return append(slices.Collect(maps.Values(peers)), s.localUsage()), missing
}
