package dashboards

import "strings"

// Annotation marks events on all graphs of a dashboard. Exactly one of Alerts and Query is set.
type Annotation struct {
	Name        string `yaml:"name" json:"name"`
	Alerts      bool   `yaml:"alerts,omitempty" json:"alerts,omitempty"`
	Match       string `yaml:"match,omitempty" json:"match,omitempty"`
	Query       string `yaml:"query,omitempty" json:"query,omitempty"`
	ValueAsTime bool   `yaml:"valueAsTime,omitempty" json:"valueAsTime,omitempty"`
	Text        string `yaml:"text,omitempty" json:"text,omitempty"`
	Color       string `yaml:"color,omitempty" json:"color,omitempty"`
	Disabled    bool   `yaml:"disabled,omitempty" json:"disabled,omitempty"`
}

// MaxAnnotations is the maximum number of annotations per dashboard. Each one runs a range query.
const MaxAnnotations = 20

func (d *Dashboard) checkAnnotations(f *faults) {
	if len(d.Annotations) > MaxAnnotations {
		f.of(d, "the dashboard has %d annotations, and the maximum is %d: remove some", len(d.Annotations), MaxAnnotations)
		return
	}
	seen := map[string]bool{"": true}
	for i := range d.Annotations {
		a := &d.Annotations[i]
		if seen[a.Name] {
			f.of(a, "annotation %.60q: each annotation requires a unique name", a.Name)
		}
		seen[a.Name] = true
		if a.Alerts == (strings.TrimSpace(a.Query) != "") {
			f.of(a, "annotation %.60q: set either query or \"alerts: true\"", a.Name)
		}
		if a.Match != "" && !a.Alerts || a.ValueAsTime && a.Alerts {
			f.of(a, "annotation %.60q: match applies only to alerts, and valueAsTime only to a query", a.Name)
		}
		checkColor(f, &a.Color)
	}
}
