package providers

import (
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/discovery"
	"github.com/prometheus/prometheus/discovery/targetgroup"

	"github.com/strandline-db/strandline/wal/vfs"
)

const (
	// maxSavedAge limits the downtime after which saved targets are used, because addresses are reassigned.
	maxSavedAge = time.Hour
	// stallTime is how long a provider that reports no error has to synchronize before its saved targets are used.
	stallTime = 30 * time.Second
)

// savedGroup is a target group of the previous process. The file of Set.Save has one per line, as JSON.
type savedGroup struct {
	Job      string           `json:"job"`
	Provider int              `json:"provider"` // the position among the providers of the job
	Source   string           `json:"source"`
	Labels   model.LabelSet   `json:"labels"`
	Targets  []model.LabelSet `json:"targets"`
}

// position identifies a provider of a job across a restart.
type position struct {
	job   string
	index int
}

// Load reads the targets that the previous process has saved. A provider uses them if it stalls before it has
// synchronized, and until it does. Load must be called before Apply.
func (s *Set) Load(file string) error {
	f, err := os.Open(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil || time.Since(info.ModTime()) > maxSavedAge {
		return err
	}
	saved, err := decodeSaved(f)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.saved = saved
	return err
}

func decodeSaved(r io.Reader) (map[position][]*targetgroup.Group, error) {
	saved := map[position][]*targetgroup.Group{}
	for decoder := json.NewDecoder(r); decoder.More(); {
		var g savedGroup
		if err := decoder.Decode(&g); err != nil {
			return nil, err
		}
		at := position{g.Job, g.Provider}
		saved[at] = append(saved[at], &targetgroup.Group{Source: g.Source, Labels: g.Labels, Targets: g.Targets})
	}
	return saved, nil
}

// Save writes the targets of the dynamic providers that selected accepts, given the job and the kind of discovery.
func (s *Set) Save(file string, selected func(job, kind string) bool) error {
	groups := s.groupsToSave(selected)
	if len(groups) == 0 {
		_ = os.Remove(file) // it usually does not exist
		return nil
	}
	err := vfs.WriteWith(vfs.OS{}, file, func(w io.Writer) error {
		encoder := json.NewEncoder(w)
		for _, g := range groups {
			if err := encoder.Encode(g); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		_ = os.Remove(file + vfs.TempSuffix) // on a full disk, the storage needs that space
	}
	return err
}

func (s *Set) groupsToSave(selected func(job, kind string) bool) (groups []savedGroup) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for job, subscriptions := range s.mu.jobs {
		for i, sub := range subscriptions {
			if _, static := sub.Config.(discovery.StaticConfig); static || !selected(job, sub.Name()) {
				continue
			}
			for _, g := range append(sub.discoveredLocked(), sub.savedLocked()...) {
				groups = append(groups, savedGroup{Job: job, Provider: i, Source: g.Source, Labels: g.Labels, Targets: g.Targets})
			}
		}
	}
	return groups
}

// adoptSavedLocked passes the saved targets of a job to its subscriptions.
func (s *Set) adoptSavedLocked(job string) {
	for i, sub := range s.mu.jobs[job] {
		if groups, ok := s.mu.saved[position{job, i}]; ok {
			sub.saved = groups
			delete(s.mu.saved, position{job, i})
		}
	}
}

// savedLocked returns the saved groups that the provider has not replaced yet.
func (sub *subscription) savedLocked() (groups []*targetgroup.Group) {
	if sub.synchronized {
		sub.saved = nil
	}
	for _, g := range sub.saved {
		if sub.groups[g.Source] == nil {
			groups = append(groups, g)
		}
	}
	return groups
}

// checkStalled must be called periodically until the provider has synchronized.
func (p *provider) checkStalled() {
	failed := p.set.failures.has(p, func(string) bool { return true })
	p.set.mu.Lock()
	defer p.set.mu.Unlock()
	if !p.stalled && (failed || time.Since(p.created) >= stallTime) {
		p.stalled = true
		p.set.notify()
	}
}
