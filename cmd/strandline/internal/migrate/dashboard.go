package migrate

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/strandline-db/strandline/server/dashboards"
	"github.com/strandline-db/strandline/server/dashboards/grafana"
)

// Dashboard is a dashboard in the YAML format of Strandline.
type Dashboard struct {
	ID    string
	Text  []byte
	Notes []dashboards.Note
}

// ConvertDashboard converts a Grafana dashboard. It returns a Strandline dashboard unchanged.
func ConvertDashboard(name string, data []byte) (*Dashboard, error) {
	file := filepath.Base(name)
	_, err := dashboards.Parse(file, data)
	if err == nil {
		return &Dashboard{ID: strings.TrimSuffix(file, filepath.Ext(file)), Text: data}, nil
	}
	d, foreign := grafana.Convert(data)
	if foreign != nil {
		if json.Valid(data) {
			err = fmt.Errorf("%s: %w", file, foreign)
		}
		return nil, err
	}
	text, err := dashboards.Marshal(d.Dashboard)
	return &Dashboard{d.ID, text, d.Notes}, err
}
