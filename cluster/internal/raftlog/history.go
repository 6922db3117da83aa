package raftlog

import (
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/shard"
)

// configurationsKept is how many configurations are remembered: one that may be overruled, and
// those that are the newest then.
const configurationsKept = 4

// History is what a group's log tells of the group, as Raft writes and reads it: the newest
// configurations, and the terms that began in it; see terms.go. Both are ascending.
type History struct {
	mu struct {
		sync.Mutex
		configurations []Configuration
		terms          []shard.TermStart
	}
}

// Note takes in entries that are in the log now.
func (l *History) Note(entries ...*raft.Log) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range entries {
		switch e.Type {
		case raft.LogConfiguration:
			l.cutLocked(e.Index)
			l.mu.configurations = append(l.mu.configurations, Configuration{e.Index, slices.Clone(e.Data)})
			l.mu.configurations = l.mu.configurations[max(0, len(l.mu.configurations)-configurationsKept):]
		case raft.LogNoop:
			l.cutLocked(e.Index)
			l.mu.terms = append(l.mu.terms, termStart(e))
			l.mu.terms = l.mu.terms[max(0, len(l.mu.terms)-termsKept):]
		}
	}
}

// cut drops what entries from first on told.
func (l *History) cut(first uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cutLocked(first)
}

func (l *History) cutLocked(first uint64) {
	l.mu.configurations = slices.DeleteFunc(l.mu.configurations, func(c Configuration) bool { return c.Index >= first })
	l.mu.terms = slices.DeleteFunc(l.mu.terms, func(t shard.TermStart) bool { return t.Index >= first })
}

// Configurations returns the newest configurations.
func (l *History) Configurations() []Configuration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.mu.configurations)
}

func (l *History) terms() []shard.TermStart {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.mu.terms)
}

// Configuration is a configuration of a group, encoded, and the entry that brought it.
type Configuration struct {
	Index uint64
	Data  []byte
}

// Servers returns the members, with and without a vote.
func (c *Configuration) Servers() []raft.Server { return raft.DecodeConfiguration(c.Data).Servers }

// HasMajority tells whether those voters are one that are.
func (c *Configuration) HasMajority(are func(raft.ServerID) bool) bool {
	voters, n := 0, 0
	for _, s := range c.Servers() {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		if are(s.ID) {
			n++
		}
	}
	return n > voters/2
}

// NewestConfigurations returns the newest configuration of a log that is known to be committed, and
// the one behind it if there is one. There can't be more: a leader changes the members only when
// the last change is committed.
func NewestConfigurations(at *shard.Mark, logged []Configuration, commit uint64) []Configuration {
	var out []Configuration
	if len(at.Configuration) > 0 {
		out = append(out, Configuration{at.ConfigurationIndex, at.Configuration})
	}
	for _, c := range logged {
		if c.Index > at.Applied { // others the mark has, or they were overruled
			out = append(out, c)
		}
	}
	for len(out) > 1 && (len(out) > 2 || out[1].Index <= commit) {
		out = out[1:]
	}
	return out
}
