package alerttemplate

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"regexp/syntax"
	"strconv"
	"strings"
	"text/template"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	promtemplate "github.com/prometheus/prometheus/template"
)

const (
	bytesPerStep = 128
	// valueBytes is the size of a value apart from its text and elements.
	valueBytes = 64
	// maxGrowth is the maximum ratio of the sizes of a function's result and its arguments. Escaping has the highest.
	maxGrowth  = 6
	maxPattern = 8 << 10 // bytes
)

// newFuncs returns the functions of Prometheus and those of text/template that allocate, with limits.
func (x *Expander) newFuncs() (template.FuncMap, error) {
	query := x.query
	if x.o.Trusted {
		query = x.o.Query
	}
	// Prometheus exports neither its functions nor a way to execute a syntax tree, and copies of them would diverge.
	e := promtemplate.NewTemplateExpander(x.ctx, "", "", nil, model.Time(x.o.Time.UnixMilli()), query, x.o.ExternalURL, nil)
	field := reflect.ValueOf(e).Elem().FieldByName("funcMap")
	if !field.IsValid() || field.Type() != reflect.TypeFor[template.FuncMap]() {
		return nil, errors.New("this build has an incompatible version of Prometheus' template package")
	}
	funcs := template.FuncMap{"print": fmt.Sprint, "printf": fmt.Sprintf, "println": fmt.Sprintln,
		"html": template.HTMLEscaper, "js": template.JSEscaper, "urlquery": template.URLQueryEscaper}
	maps.Copy(funcs, *reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Interface().(*template.FuncMap))
	if x.o.Trusted {
		return funcs, nil
	}
	for name, f := range funcs {
		call := reflect.ValueOf(f).Call
		if reflect.TypeOf(f).IsVariadic() {
			call = reflect.ValueOf(f).CallSlice
		}
		funcs[name] = reflect.MakeFunc(reflect.TypeOf(f), func(args []reflect.Value) []reflect.Value {
			out, err := x.call(name, call, args)
			if err != nil {
				panic(err) // the signature may have no error, and text/template returns a panic as one
			}
			return out
		}).Interface()
	}
	return funcs, nil
}

// call calls a function if the limits allow for its largest possible result, and then charges the actual one.
func (x *Expander) call(name string, f func([]reflect.Value) []reflect.Value, args []reflect.Value) (out []reflect.Value, err error) {
	size := 0
	for _, arg := range args {
		if name != "first" { // it is often called in a loop, and does not read the other elements
			size += sizeOf(arg)
		}
	}
	if err := x.step(size / bytesPerStep); err != nil {
		return nil, err
	}
	switch name {
	case "printf":
		size = formatSize(args[0].String(), args[1].Interface().([]any))
	case "match":
		size, err = x.chargeRegexp(args[0].String(), "", args[1].String(), false)
	case "reReplaceAll":
		size, err = x.chargeRegexp(args[0].String(), args[1].String(), args[2].String(), true)
	case "sortByLabel":
		size = 0
	default:
		size *= maxGrowth
	}
	before := x.run.memory.Bytes()
	if err != nil {
		return nil, err
	} else if err := x.allocate(size); err != nil {
		return nil, err
	}
	if out = f(args); name == "query" { // which has charged its result
		return out, nil
	}
	x.run.memory.ReleaseTo(before)
	if kind := out[0].Kind(); kind == reflect.String || kind == reflect.Map { // other results are small or parts of an argument
		size = sizeOf(out[0])
		return out, errors.Join(x.allocate(size), x.step(size/bytesPerStep))
	}
	return out, nil
}

// query charges the result before Prometheus converts its labels to maps.
func (x *Expander) query(ctx context.Context, expr string, t time.Time) (promql.Vector, error) {
	if x.run.queries++; x.run.queries > maxQueries {
		return nil, x.exceeded("queries", maxQueries)
	}
	v, err := x.o.Query(ctx, expr, t)
	if ctx.Err() != nil {
		return nil, x.abort(context.Cause(ctx))
	} else if err != nil {
		return nil, err
	}
	size := 0
	for _, s := range v {
		size += 4*valueBytes + sizeOf(reflect.ValueOf(s.H))
		s.Metric.Range(func(l labels.Label) { size += valueBytes + len(l.Name) + len(l.Value) })
	}
	return v, errors.Join(x.allocate(size), x.step(len(v)))
}

// sizeOf estimates the printed size of a value, which counts shared elements repeatedly. It stops above maxMemory.
func sizeOf(v reflect.Value) int {
	size := valueBytes
	switch v.Kind() {
	case reflect.String:
		size += v.Len()
	case reflect.Pointer, reflect.Interface:
		if v.Type() != reflect.TypeFor[*time.Location]() {
			return sizeOf(v.Elem())
		}
	case reflect.Struct:
		for i := range v.NumField() {
			size += sizeOf(v.Field(i))
		}
	case reflect.Slice:
		for i := 0; i < v.Len() && size <= maxMemory; i++ {
			size += sizeOf(v.Index(i))
		}
	case reflect.Map:
		for it := v.MapRange(); it.Next() && size <= maxMemory; {
			size += sizeOf(it.Key()) + sizeOf(it.Value())
		}
	}
	return size
}

// formatSize returns an upper bound of the length of fmt.Sprintf(format, args...). A verb can repeat any argument,
// and its width and precision apply to each element of that argument.
func formatSize(format string, args []any) int {
	const maxWidth = 1e7 // fmt ignores larger ones
	var all, largest, elements, star, verbs, padding float64
	for _, arg := range args {
		v := reflect.ValueOf(arg)
		size := float64(sizeOf(v))
		if all, largest, elements = all+size, max(largest, size), max(elements, 1); v.Kind() != reflect.String {
			elements = max(elements, 2*size/valueBytes) // a complex number has two
		}
		if v.CanInt() {
			star = max(star, float64(v.Int()), -float64(v.Int()))
		} else if v.CanUint() {
			star = max(star, float64(v.Uint()))
		}
	}
	for _, rest := range strings.Split(format, "%")[1:] {
		flags := rest[:len(rest)-len(strings.TrimLeft(rest, "+-# .*[]0123456789"))]
		if strings.Count(flags, "[") > strings.Count(flags, "]") { // fmt skips an invalid index, and may still pad
			flags = rest
		}
		verbs, padding = verbs+1, padding+float64(strings.Count(flags, "*"))*min(star, maxWidth)
		for digits := range strings.FieldsFuncSeq(flags, func(r rune) bool { return r < '0' || r > '9' }) {
			width, _ := strconv.ParseFloat(digits, 64)
			padding += min(width, maxWidth)
		}
	}
	if strings.Contains(format, "[") {
		all += verbs * largest
	}
	return int(min(float64(len(format))+maxGrowth*all+verbs*valueBytes+padding*elements, maxMemory+1))
}

// chargeRegexp charges the steps of a search, which cannot be interrupted, and returns the memory that it may need.
func (x *Expander) chargeRegexp(pattern, replacement, text string, all bool) (bytes int, _ error) {
	if len(pattern) > maxPattern {
		return 0, x.exceeded("bytes per regular expression", maxPattern)
	}
	parsed, err := syntax.Parse(pattern, syntax.Perl)
	if err != nil {
		return 0, x.step(len(pattern)) // the function reports the error
	}
	size := programSize(parsed) * (1 + int64(parsed.MaxCap())/16)
	search := int(min(1+size*int64(len(text))/bytesPerStep, maxSteps+1))
	if err := x.step(int(min(size, maxSteps)) + len(pattern) + search); err != nil {
		return 0, err
	}
	if bytes = int(size) * valueBytes; !all {
		return bytes, nil
	}
	re, err := regexp.Compile(pattern)
	if err != nil {
		return bytes, nil
	}
	// The search for each match can read the rest of the text.
	matches := len(re.FindAllStringIndex(text, (maxSteps-x.run.steps)/search+1))
	result := int64(matches)*int64(len(replacement)) + int64(1+strings.Count(replacement, "$"))*int64(len(text))
	return bytes + int(min(result, maxMemory+1)), x.step(matches*search + int(min(result/bytesPerStep, maxSteps)))
}

// programSize estimates the number of instructions of a compiled regular expression.
func programSize(re *syntax.Regexp) int64 {
	size := int64(1 + len(re.Rune))
	for _, sub := range re.Sub {
		size += programSize(sub)
	}
	if re.Op == syntax.OpRepeat {
		size *= int64(max(re.Min, re.Max, 1))
	}
	return size
}
