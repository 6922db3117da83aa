package dist

import (
	"os"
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
