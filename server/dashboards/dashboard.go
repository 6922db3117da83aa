package dashboards

import (
	"github.com/prometheus/common/model"
	"go.yaml.in/yaml/v3"
)

// Dashboard is what a file holds. The manual's page dashboard-format says what each field means, and
// its default.
type Dashboard struct {
	Title       string         `yaml:"title" json:"title"`
	Description string         `yaml:"description,omitempty" json:"description,omitempty"`
	Tags        []string       `yaml:"tags,omitempty,flow" json:"tags,omitempty"`
	Range       model.Duration `yaml:"range,omitempty" json:"range,omitempty"`
	From        string         `yaml:"from,omitempty" json:"from,omitempty"`
	Interval    model.Duration `yaml:"interval,omitempty" json:"interval,omitempty"`
	Links       []Link         `yaml:"links,omitempty" json:"links,omitempty"`
	Variables   []Variable     `yaml:"variables,omitempty" json:"variables,omitempty"`
	Annotations []Annotation   `yaml:"annotations,omitempty" json:"annotations,omitempty"`
	Rows        []Row          `yaml:"rows,omitempty" json:"rows,omitempty"`
}

// Variable is a value that the user chooses. One of Label, Query, Values, Intervals, Constant, Textbox
// and Filters specifies its type. Query can be combined with Label.
type Variable struct {
	Name         string            `yaml:"name" json:"name"`
	Title        string            `yaml:"title,omitempty" json:"title,omitempty"`
	Query        string            `yaml:"query,omitempty" json:"query,omitempty"`
	Label        string            `yaml:"label,omitempty" json:"label,omitempty"`
	Match        string            `yaml:"match,omitempty" json:"match,omitempty"`
	Values       []string          `yaml:"values,omitempty,flow" json:"values,omitempty"`
	Intervals    []string          `yaml:"intervals,omitempty,flow" json:"intervals,omitempty"`
	Constant     *string           `yaml:"constant,omitempty" json:"constant,omitempty"`
	Textbox      *string           `yaml:"textbox,omitempty" json:"textbox,omitempty"`
	Filters      bool              `yaml:"filters,omitempty" json:"filters,omitempty"`
	Texts        map[string]string `yaml:"texts,omitempty" json:"texts,omitempty"`
	Regex        string            `yaml:"regex,omitempty" json:"regex,omitempty"`
	GrafanaRegex string            `yaml:"grafanaRegex,omitempty" json:"grafanaRegex,omitempty"`
	Sort         string            `yaml:"sort,omitempty" json:"sort,omitempty"`
	Multi        bool              `yaml:"multi,omitempty" json:"multi,omitempty"`
	All          bool              `yaml:"all,omitempty" json:"all,omitempty"`
	AllValue     string            `yaml:"allValue,omitempty" json:"allValue,omitempty"`
	Default      []string          `yaml:"default,omitempty,flow" json:"default,omitempty"`
	Hidden       bool              `yaml:"hidden,omitempty" json:"hidden,omitempty"`
}

// Row is a group of panels, which may be closed.
type Row struct {
	Title     string  `yaml:"title,omitempty" json:"title,omitempty"`
	Collapsed bool    `yaml:"collapsed,omitempty" json:"collapsed,omitempty"`
	Repeat    string  `yaml:"repeat,omitempty" json:"repeat,omitempty"`
	Panels    []Panel `yaml:"panels,omitempty" json:"panels,omitempty"`
}

// Panel shows the results of its queries, or a text.
type Panel struct {
	Title           string           `yaml:"title,omitempty" json:"title,omitempty"`
	Type            string           `yaml:"type" json:"type"`
	Description     string           `yaml:"description,omitempty" json:"description,omitempty"`
	Width           int              `yaml:"width,omitempty" json:"width,omitempty"`
	Height          int              `yaml:"height,omitempty" json:"height,omitempty"`
	Left            *int             `yaml:"left,omitempty" json:"left,omitempty"`
	Top             *int             `yaml:"top,omitempty" json:"top,omitempty"`
	Repeat          string           `yaml:"repeat,omitempty" json:"repeat,omitempty"`
	Calculation     string           `yaml:"calculation,omitempty" json:"calculation,omitempty"`
	Legend          string           `yaml:"legend,omitempty" json:"legend,omitempty"`
	LegendValues    []string         `yaml:"legendValues,omitempty,flow" json:"legendValues,omitempty"`
	SortBy          string           `yaml:"sortBy,omitempty" json:"sortBy,omitempty"`
	SortDesc        bool             `yaml:"sortDesc,omitempty" json:"sortDesc,omitempty"`
	Label           string           `yaml:"label,omitempty" json:"label,omitempty"`
	NoSparkline     bool             `yaml:"noSparkline,omitempty" json:"noSparkline,omitempty"`
	Range           model.Duration   `yaml:"range,omitempty" json:"range,omitempty"`
	From            string           `yaml:"from,omitempty" json:"from,omitempty"`
	MinStep         string           `yaml:"minStep,omitempty" json:"minStep,omitempty"`
	MaxPoints       int              `yaml:"maxPoints,omitempty" json:"maxPoints,omitempty"`
	StepFactor      int              `yaml:"stepFactor,omitempty" json:"stepFactor,omitempty"`
	AxisLabel       string           `yaml:"axisLabel,omitempty" json:"axisLabel,omitempty"`
	Looks           `yaml:",inline"` // of all series
	Text            string           `yaml:"text,omitempty" json:"text,omitempty"`
	Links           []Link           `yaml:"links,omitempty" json:"links,omitempty"`
	Queries         []Query          `yaml:"queries,omitempty" json:"queries,omitempty"`
	Transformations []Transformation `yaml:"transformations,omitempty" json:"transformations,omitempty"`
	Overrides       []Override       `yaml:"overrides,omitempty" json:"overrides,omitempty"`
}

// Query is PromQL, and how its series are named.
type Query struct {
	Name             string         `yaml:"name,omitempty" json:"name,omitempty"`
	Expr             string         `yaml:"expr" json:"expr"`
	Legend           string         `yaml:"legend,omitempty" json:"legend,omitempty"`
	Instant          bool           `yaml:"instant,omitempty" json:"instant,omitempty"`
	Hidden           bool           `yaml:"hidden,omitempty" json:"hidden,omitempty"`
	Interval         model.Duration `yaml:"interval,omitempty" json:"interval,omitempty"`
	IntervalVariable string         `yaml:"intervalVariable,omitempty" json:"intervalVariable,omitempty"`
}

// Looks say how values are shown.
type Looks struct {
	Unit       string      `yaml:"unit,omitempty" json:"unit,omitempty"`
	Decimals   *int        `yaml:"decimals,omitempty" json:"decimals,omitempty"`
	Min        *float64    `yaml:"min,omitempty" json:"min,omitempty"`
	Max        *float64    `yaml:"max,omitempty" json:"max,omitempty"`
	Stack      string      `yaml:"stack,omitempty" json:"stack,omitempty"`
	Scale      string      `yaml:"scale,omitempty" json:"scale,omitempty"`
	Draw       string      `yaml:"draw,omitempty" json:"draw,omitempty"`
	Color      string      `yaml:"color,omitempty" json:"color,omitempty"`
	Thresholds []Threshold `yaml:"thresholds,omitempty" json:"thresholds,omitempty"`
	Mappings   []Mapping   `yaml:"mappings,omitempty" json:"mappings,omitempty"`
}

// Threshold gives values from Value on a colour; without one, all that are lower.
type Threshold struct {
	Value *float64 `yaml:"value,omitempty" json:"value,omitempty"`
	Color string   `yaml:"color" json:"color"`
}

// Mapping gives some values a text or colour: those that one of Value, From and To, Regex and
// Empty says.
type Mapping struct {
	Value *string  `yaml:"value,omitempty" json:"value,omitempty"`
	From  *float64 `yaml:"from,omitempty" json:"from,omitempty"`
	To    *float64 `yaml:"to,omitempty" json:"to,omitempty"`
	Regex string   `yaml:"regex,omitempty" json:"regex,omitempty"`
	Empty bool     `yaml:"empty,omitempty" json:"empty,omitempty"`
	Text  string   `yaml:"text,omitempty" json:"text,omitempty"`
	Color string   `yaml:"color,omitempty" json:"color,omitempty"`
}

// Override changes the display of the series or columns that one of Query, Name, Regex and Except selects.
type Override struct {
	Query           string           `yaml:"query,omitempty" json:"query,omitempty"`
	Name            string           `yaml:"name,omitempty" json:"name,omitempty"`
	Regex           string           `yaml:"regex,omitempty" json:"regex,omitempty"`
	Except          []string         `yaml:"except,omitempty,flow" json:"except,omitempty"`
	Title           string           `yaml:"title,omitempty" json:"title,omitempty"`
	Axis            string           `yaml:"axis,omitempty" json:"axis,omitempty"`
	Negate          bool             `yaml:"negate,omitempty" json:"negate,omitempty"`
	Hidden          *bool            `yaml:"hidden,omitempty" json:"hidden,omitempty"`
	HideFromLegend  bool             `yaml:"hideFromLegend,omitempty" json:"hideFromLegend,omitempty"`
	HideFromTooltip bool             `yaml:"hideFromTooltip,omitempty" json:"hideFromTooltip,omitempty"`
	Looks           `yaml:",inline"` // in the place of the panel's
	Links           []Link           `yaml:"links,omitempty" json:"links,omitempty"`
}

// Transformation is a step from the results of queries to the columns of a table.
type Transformation struct {
	Type    string            `yaml:"type" json:"type"`
	Field   string            `yaml:"field,omitempty" json:"field,omitempty"`
	Mode    string            `yaml:"mode,omitempty" json:"mode,omitempty"`
	Include []string          `yaml:"include,omitempty,flow" json:"include,omitempty"`
	Exclude []string          `yaml:"exclude,omitempty,flow" json:"exclude,omitempty"`
	Order   []string          `yaml:"order,omitempty,flow" json:"order,omitempty"`
	Rename  map[string]string `yaml:"rename,omitempty" json:"rename,omitempty"`
}

// Link leads to a URL, or to another dashboard.
type Link struct {
	Title     string            `yaml:"title" json:"title"`
	URL       string            `yaml:"url,omitempty" json:"url,omitempty"`
	Dashboard string            `yaml:"dashboard,omitempty" json:"dashboard,omitempty"`
	Variables map[string]string `yaml:"variables,omitempty" json:"variables,omitempty"`
}

// MarshalYAML implements yaml.Marshaler: a threshold is one line.
func (t Threshold) MarshalYAML() (any, error) {
	type plain Threshold
	return inLine(plain(t))
}

// MarshalYAML implements yaml.Marshaler: a mapping is one line.
func (m Mapping) MarshalYAML() (any, error) {
	type plain Mapping
	return inLine(plain(m))
}

func inLine(v any) (*yaml.Node, error) {
	n := &yaml.Node{}
	err := n.Encode(v)
	n.Style = yaml.FlowStyle
	return n, err
}
