package alerttemplate

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/url"
	"strings"
	"text/template"
	"time"

	"github.com/prometheus/prometheus/promql"
	promtemplate "github.com/prometheus/prometheus/template"

	"github.com/strandline-db/strandline/shard/model/budget"
)

// MaxText is the maximum size of a template and of its result, in bytes. labels.Labels panics at 16 MiB.
const MaxText = 256 << 10

// The limits of one expansion. A step is the evaluation of one node of the syntax tree, or similar work.
const (
	maxSteps   = 1_000_000
	maxMemory  = 64 << 20 // bytes of all intermediate values
	maxQueries = 1000
	maxDepth   = 2000 // see instrumenter.walk
)

// The limits of all expansions of an Expander. They grow with the number of alerts, so that only expensive templates reach them.
const (
	totalSteps, stepsPerAlert   = 20 * maxSteps, 1000
	totalOutput, outputPerAlert = 4 << 20, 8 << 10 // bytes
)

// treeBytesPerByte estimates the memory of a syntax tree from the length of its text.
const treeBytesPerByte = 64

// prologue defines the variables that Prometheus provides.
const prologue = "{{$labels := .Labels}}{{$externalLabels := .ExternalLabels}}{{$externalURL := .ExternalURL}}{{$value := .Value}}"

// ErrAborted means that an expansion failed because of other expansions, the memory budget or the context, so
// that it may succeed in another evaluation.
var ErrAborted = errors.New("template expansion was aborted")

// Check returns an error for a template that takes too long to parse. The parser searches all variables for each use of one.
func Check(text string) error {
	const maxDeclarations = 200
	if strings.Contains(text, "{{") && (len(text) > MaxText || strings.Count(text, ":=") > maxDeclarations) {
		return fmt.Errorf("the template exceeds the limit of %d bytes or %d variable declarations", MaxText, maxDeclarations)
	}
	return nil
}

// Options describe one evaluation of a rule. All are required, except for ExternalLabels and Trusted.
type Options struct {
	Rule           string
	Alerts         int // their number
	Time           time.Time
	Query          promtemplate.QueryFunc
	ExternalURL    *url.URL
	ExternalLabels map[string]string
	Trusted        bool // the only limit is MaxText
}

// Expander expands the templates of one evaluation.
type Expander struct {
	ctx           context.Context
	o             Options
	funcs         template.FuncMap
	parsed        map[string]parsed // by text
	steps, output int               // remaining for all expansions
	run           run
}

type parsed struct {
	t   *template.Template
	err error
}

// run is the state of one expansion.
type run struct {
	steps, queries, depth int
	memory                budget.Meter
	out                   strings.Builder
	err                   error // the limit that was reached
}

// New returns an Expander that charges memory to the read of ctx, and fails after ctx has ended.
func New(ctx context.Context, o Options) *Expander {
	x := &Expander{ctx: ctx, o: o, parsed: map[string]parsed{}, steps: totalSteps + o.Alerts*stepsPerAlert, output: totalOutput + o.Alerts*outputPerAlert}
	if o.Trusted {
		x.steps, x.output = math.MaxInt, math.MaxInt
	}
	return x
}

// For returns a function that expands a template for one element of the rule's result.
func (x *Expander) For(s promql.Sample) func(text string) (string, error) {
	var data any
	return func(text string) (string, error) {
		x.run = run{memory: budget.Meter{Read: budget.Of(x.ctx)}}
		defer x.run.memory.ReleaseTo(0)
		if !strings.Contains(text, "{{") {
			return text, x.countOutput(len(text))
		}
		if data == nil {
			data = promtemplate.AlertTemplateData(s.Metric.Map(), x.o.ExternalLabels, x.o.ExternalURL.String(), s)
		}
		p, ok := x.parsed[text]
		if !ok {
			p.t, p.err = x.parse(text)
			x.parsed[text] = p
		}
		if p.err != nil {
			return "", p.err
		}
		if err := p.t.Execute(writer{x}, data); x.run.err != nil {
			return "", x.run.err
		} else if err != nil {
			return "", fmt.Errorf("error executing template %.200s: %.1000s", p.t.Name(), err)
		}
		return x.run.out.String(), x.countOutput(x.run.out.Len())
	}
}

func (x *Expander) parse(text string) (t *template.Template, err error) {
	if err := budget.Of(x.ctx).Reserve(int64(len(text)) * treeBytesPerByte); err != nil {
		return nil, x.abort(err)
	}
	if x.funcs == nil {
		if x.funcs, err = x.newFuncs(); err != nil {
			return nil, err
		}
	}
	name := "__alert_" + x.o.Rule
	if t, err = template.New(name).Funcs(x.funcs).Option("missingkey=zero").Parse(prologue + text); err != nil {
		return nil, fmt.Errorf("error parsing template %.200s: %.1000s", name, err)
	} else if x.o.Trusted {
		return t, nil
	}
	return t, x.instrument(t)
}

// exceeded ends the expansion because of one of its own limits.
func (x *Expander) exceeded(what string, limit int) error {
	x.run.err = fmt.Errorf("the template exceeds the limit of %d %s", limit, what)
	return x.run.err
}

func (x *Expander) abort(cause error) error {
	x.run.err = fmt.Errorf("%w: %w", ErrAborted, cause)
	return x.run.err
}

func (x *Expander) step(n int) error {
	if x.run.steps += n; x.run.steps > maxSteps {
		return x.exceeded("steps", maxSteps)
	} else if x.steps -= n; x.steps < 0 {
		return x.abort(errors.New("the templates of this rule require too many steps for all its alerts"))
	} else if x.ctx.Err() != nil {
		return x.abort(context.Cause(x.ctx))
	}
	return nil
}

func (x *Expander) allocate(bytes int) error {
	if int64(bytes) > maxMemory-x.run.memory.Bytes() {
		return x.exceeded("bytes of memory", maxMemory)
	} else if err := x.run.memory.Add(bytes); err != nil {
		return x.abort(err)
	}
	return nil
}

func (x *Expander) countOutput(bytes int) error {
	if bytes > x.output {
		return x.abort(errors.New("the labels and annotations of this rule are too large for all its alerts"))
	}
	x.output -= bytes
	return nil
}

// writer receives the result of an expansion.
type writer struct{ x *Expander }

func (w writer) Write(b []byte) (int, error) {
	if w.x.run.out.Len()+len(b) > MaxText {
		return 0, w.x.exceeded("bytes of output", MaxText)
	} else if err := w.x.step(len(b) / bytesPerStep); err != nil {
		return 0, err
	}
	return w.x.run.out.Write(b)
}
