package standby

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/strandline-db/strandline/cluster"
)

// sharedSettings are the values of the settings that must be equal on both sides. They are immutable. They can be large, so
// a report has only their digest unless the request has WantsSettings. The zero value means that they are unknown.
type sharedSettings struct {
	Digest string                     `json:"digest"`
	Values map[string]cluster.Setting `json:"values,omitempty"`
}

// SetSettings replaces the values of the settings that must be equal on both sides. The caller must not modify them afterwards.
func (s *Service) SetSettings(values map[string]cluster.Setting) {
	encoded, _ := json.Marshal(values) // They have only strings and booleans.
	s.settings.Store(&sharedSettings{Digest: fmt.Sprintf("%.16x", sha256.Sum256(encoded)), Values: values})
}

// updatedBy returns what is known about the settings of the peer after a report with next.
func (known sharedSettings) updatedBy(next sharedSettings) sharedSettings {
	switch {
	case next.Digest == "" || next.Values != nil:
		return next
	case next.Digest == known.Digest:
		return known
	}
	return sharedSettings{Values: known.Values} // A difference stays reported until the next response has the values.
}

// settingProblems describes each setting that differs from that of the peer.
func (s *Service) settingProblems(peer sharedSettings) (problems []string) {
	own := s.settings.Load()
	if own.Digest == peer.Digest {
		return nil
	}
	for _, d := range cluster.CompareSettings(map[string]map[string]cluster.Setting{"this side": own.Values, "the other side": peer.Values}) {
		text := fmt.Sprintf("the two sides differ in %s; a promotion would change this setting, so give both sides the same value, then reload or restart them, "+
			"or list an intended difference in standby-allowed-differences", d)
		if strings.HasPrefix(d.Setting, "retention") {
			text += "; if the standby has deleted samples meanwhile, send them again with `strandline resend standby-peer --start TIME` on the primary"
		}
		problems = append(problems, text)
	}
	return problems
}
