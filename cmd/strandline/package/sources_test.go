package dist

import (
	"os"
	"strings"
	"testing"

	"github.com/strandline-db/strandline/server/config"
)

func TestSettingsAreRight(t *testing.T) {
	text, err := os.ReadFile("strandline.yml")
	if err != nil {
		t.Fatal(err)
	}
	if c, err := config.Load(text, nil); err != nil || c.Data != "/var/lib/strandline" {
		t.Errorf("%v %+v", err, c)
	}
}

// TestManualTellsWhatTheUnitSays holds the figures and folders of the page to those of the unit.
func TestManualTellsWhatTheUnitSays(t *testing.T) {
	unit, err := os.ReadFile("strandline.service")
	if err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile("../manual/install.md")
	if err != nil {
		t.Fatal(err)
	}
	text := strings.Join(strings.Fields(string(page)), " ")
	for setting, told := range map[string]string{
		"LimitNOFILE=65536":         "can have 65,536 [open files]",
		"TimeoutStopSec=5min":       "can take up to five minutes",
		"StateDirectory=strandline": "`/var/lib/strandline`",
		"LogsDirectory=strandline":  "`/var/log/strandline`",
		"ProtectSystem=strict":      "`systemctl edit strandline`",
	} {
		if !strings.Contains(string(unit), "\n"+setting+"\n") || !strings.Contains(text, told) {
			t.Errorf("the unit does not set %s, or the page does not tell of it: %s", setting, told)
		}
	}
}
