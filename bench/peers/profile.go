package peers

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"time"
)

// saveProfiles saves consecutive CPU profiles of the server in p.ProfileDir until the server stops.
// Each is short, because the one that is in progress at that time is lost or delays the shutdown.
func (p *Process) saveProfiles() error {
	for {
		res, err := http.Get(p.Base + "/debug/pprof/profile?seconds=2")
		if err != nil {
			return nil // the server has stopped
		}
		profile, err := io.ReadAll(res.Body)
		res.Body.Close()
		if err != nil || res.StatusCode != http.StatusOK {
			return nil // the server is stopping
		}
		name := filepath.Join(p.ProfileDir, fmt.Sprintf("%d-%d.pprof", p.PID(), time.Now().UnixMilli()))
		if err := os.WriteFile(name, profile, 0o644); err != nil {
			return err
		}
	}
}
