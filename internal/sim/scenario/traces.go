package scenario

import (
	"bufio"
	"cmp"
	"encoding/csv"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"io/fs"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/bom"
	"github.com/rubato-faas/rubato/internal/base/stats"
	"github.com/rubato-faas/rubato/internal/sim"
)

// Limits of traces.
const (
	// MaxTraceBytes limits the uncompressed size of one file.
	MaxTraceBytes = 4 << 30
	// MaxCalls limits the calls of one run.
	MaxCalls = 5_000_000
	// maxTraceFunctions limits the functions that are read. The busiest sim.MaxFunctions of them are kept.
	maxTraceFunctions = 1 << 20
	maxMs             = 1e9
)

// Trace is a recorded workload: the calls of functions, with their times and run times.
type Trace struct {
	Name      string
	Functions []TraceFunction
	Calls     []TraceCall // in order of time
	// The limits exclude the least busy functions. DroppedFunctions and DroppedCalls count them and their calls.
	DroppedFunctions, DroppedCalls int
	// Functions without run times are also left out. These fields count them and their calls.
	UntimedFunctions, UntimedCalls int
}

// TraceFunction is one function of a trace.
type TraceFunction struct {
	// Name is the name in the trace, shortened if it does not fit into a table.
	Name     string
	MemoryMB int
	// id is a valid name for the cores; it is empty if Name is valid.
	id string
}

// TraceCall is one call. Ms is its run time. InputBytes is the size of its input, if known.
type TraceCall struct {
	At         time.Duration
	Function   int
	Ms         float64
	InputBytes int64
}

// WithTrace returns the scenario with the trace's functions and calls instead of its own.
func (s *Scenario) WithTrace(t *Trace) (*Scenario, error) {
	if len(t.Calls) == 0 {
		return nil, fmt.Errorf("%w: trace %s: no call within the duration of %v", api.ErrInvalid, t.Name,
			time.Duration(s.Duration))
	}
	cp := *s
	cp.trace, cp.Changes = t, slices.DeleteFunc(slices.Clone(s.Changes), func(c Change) bool { return c.Function != "" })
	if err := cp.Validate(); err != nil {
		return nil, err
	}
	return &cp, nil
}

// minTraceMs is the shortest run time. Shorter ones in a trace are increased to it.
const minTraceMs = .01

// fill adds the trace's functions and calls to the world. The zone of each call is drawn by the zones' shares.
func (t *Trace) fill(cfg *sim.Config, s *Scenario, shares []float64) error {
	// A function gets the median and spread of its calls. Each call has its own time from the trace.
	lns := make([][]float64, len(t.Functions))
	for _, c := range t.Calls {
		lns[c.Function] = append(lns[c.Function], math.Log(max(c.Ms, minTraceMs)))
	}
	for i := range t.Functions {
		id := cmp.Or(t.Functions[i].id, t.Functions[i].Name)
		h := fnv.New32a()
		h.Write([]byte(id))
		run := min(time.Duration(math.Exp(stats.Median(lns[i]))*1e6), api.MaxTimeout)
		f := Function{Name: id, MemoryMB: t.Functions[i].MemoryMB, Run: Duration(run), Spread: min(deviation(lns[i]), 4),
			Kernel: sim.Kernel(h.Sum32() % 3).String(), Timeout: Duration(api.MaxTimeout)}
		fn, err := s.function(&f, f.Name, i, 1)
		if err != nil {
			return err
		}
		cfg.Functions = append(cfg.Functions, fn)
	}
	rng := rand.New(rand.NewPCG(cfg.Seed, 0xd6e8feb86659fd93))
	for _, c := range t.Calls {
		u, z := rng.Float64(), 0
		for ; z < len(shares)-1 && u >= shares[z]; z++ {
			u -= shares[z]
		}
		cfg.Trace = append(cfg.Trace,
			sim.Recorded{At: c.At, Function: c.Function, Zone: z, ExecMs: max(c.Ms, minTraceMs), InputBytes: c.InputBytes})
	}
	return nil
}

// builder builds a Trace.
type builder struct {
	t     Trace
	index map[string]int
	names map[string]bool
	rng   *rand.Rand
	until time.Duration
}

// newBuilder returns a builder for calls until a given time. If a trace has only the number of calls in an interval,
// the seed determines their times.
func newBuilder(name string, until time.Duration, seed uint64) *builder {
	return &builder{t: Trace{Name: name}, index: map[string]int{}, names: map[string]bool{},
		rng: rand.New(rand.NewPCG(seed, 0xa0761d6478bd642f)), until: until}
}

func (b *builder) function(key string) (int, error) {
	if i, ok := b.index[key]; ok {
		return i, nil
	}
	if len(b.t.Functions) >= maxTraceFunctions {
		return 0, fmt.Errorf("%w: trace %s: more than %d functions", api.ErrTooLarge, b.t.Name, maxTraceFunctions)
	}
	i := len(b.t.Functions)
	b.index[key] = i
	id := safeName(key, i)
	for n := i; b.names[id]; n++ { // another function already has this name
		id = "f" + strconv.Itoa(n)
	}
	name := key
	if b.names[name] || utf8.RuneCountInString(name) > api.MaxNameLen {
		name = id
	}
	b.names[id], b.names[name] = true, true
	b.t.Functions = append(b.t.Functions, TraceFunction{Name: name, MemoryMB: 256, id: id})
	return i, nil
}

// safeName returns a valid name for a function of a trace: a prefix of its name if possible, and its number, which
// makes most names unique.
func safeName(key string, i int) string {
	var b strings.Builder
	for _, c := range strings.ToLower(key) {
		if b.Len() == 16 {
			break
		}
		if c >= 'a' && c <= 'z' || c >= '0' && c <= '9' || (c == '-' || c == '_') && b.Len() > 0 {
			b.WriteRune(c)
		}
	}
	if b.Len() == 0 {
		return "f" + strconv.Itoa(i)
	}
	if api.CheckName("function", key) == nil {
		return key
	}
	return b.String() + "-" + strconv.Itoa(i)
}

func (b *builder) call(c TraceCall) error {
	if c.At < 0 || c.At >= b.until {
		return nil
	}
	if len(b.t.Calls) >= MaxCalls {
		return fmt.Errorf("%w: trace %s: more than %d calls within %v: choose a shorter duration", api.ErrTooLarge, b.t.Name,
			MaxCalls, b.until)
	}
	b.t.Calls = append(b.t.Calls, c)
	return nil
}

// done keeps the busiest functions, removes those without calls, and sorts the calls by time.
func (b *builder) done() *Trace {
	t := &b.t
	counts := make([]int, len(t.Functions))
	for i := range t.Calls {
		counts[t.Calls[i].Function]++
	}
	order := make([]int, 0, len(counts))
	for i, n := range counts {
		if n > 0 {
			order = append(order, i)
		}
	}
	slices.SortStableFunc(order, func(a, b int) int { return counts[b] - counts[a] })
	if len(order) > sim.MaxFunctions {
		t.DroppedFunctions = len(order) - sim.MaxFunctions
		order = order[:sim.MaxFunctions]
	}
	slices.Sort(order)
	to := slices.Repeat([]int{-1}, len(counts))
	fns := make([]TraceFunction, len(order))
	for k, i := range order {
		to[i], fns[k] = k, t.Functions[i]
	}
	kept := t.Calls[:0]
	for _, c := range t.Calls {
		if c.Function = to[c.Function]; c.Function >= 0 {
			kept = append(kept, c)
		} else {
			t.DroppedCalls++
		}
	}
	t.Functions, t.Calls = fns, kept
	slices.SortStableFunc(t.Calls, func(a, b TraceCall) int { return cmp.Compare(a.At, b.At) })
	return t
}

// table reads a CSV file with a header, as common programs save it: see unpack and separator.
type table struct {
	r    *csv.Reader
	cols map[string]int
	head []string
	rows int // number of non-empty rows so far, without the header
	name string
	src  *cappedReader

	above          int  // number of lines before the header
	points, commas bool // seen in numbers; only one of them can be the decimal separator
}

// at returns the line in the file at which the last row begins.
func (t *table) at() int {
	line, _ := t.r.FieldPos(0)
	return line + t.above
}

// maxTraceRow limits a row, approximately. A row with a day of Azure's minutes has about 7 kB.
const maxTraceRow = 1 << 20

var errLongRow = fmt.Errorf("%w: a row of more than %d bytes", api.ErrTooLarge, maxTraceRow)

// errTooLong is the read error for a file that is longer than MaxTraceBytes.
var errTooLong = fmt.Errorf("%w: more than %d bytes", api.ErrTooLarge, int64(MaxTraceBytes))

// cappedReader returns an error at its limit. An io.EOF would look like the end of the file.
type cappedReader struct {
	r         io.Reader
	left, row int64 // bytes left for the file, and for the current row, which is kept in memory
}

func (c *cappedReader) Read(p []byte) (int, error) {
	if c.left <= 0 {
		return 0, errTooLong
	}
	if c.row <= 0 {
		return 0, errLongRow
	}
	n, err := c.r.Read(p[:min(int64(len(p)), c.left, c.row)])
	c.left -= int64(n)
	c.row -= int64(n)
	return n, err
}

func newTable(name string, r io.Reader, need ...string) (*table, error) {
	src, err := gunzip(r)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	text := bufio.NewReaderSize(bom.NewReader(src), 1<<16)
	t := &table{src: &cappedReader{r: text, left: MaxTraceBytes, row: maxTraceRow}, cols: map[string]int{}, name: name}
	t.r = csv.NewReader(t.src)
	t.r.ReuseRecord, t.r.FieldsPerRecord = true, -1
	t.r.Comma, t.above = separator(text)
	head, err := t.r.Read()
	if errors.Is(err, io.EOF) {
		err = errors.New("the file is empty")
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %s: no header: %v", api.ErrInvalid, name, err)
	}
	for i, h := range head {
		h = strings.TrimSpace(h)
		t.head = append(t.head, h)
		t.cols[h] = i
	}
	for i, h := range t.head { // accept "At ms" for at_ms, if there is no such column
		if h = strings.ReplaceAll(strings.ToLower(h), " ", "_"); h != "" {
			if _, ok := t.cols[h]; !ok {
				t.cols[h] = i
			}
		}
	}
	if strings.ContainsAny(strings.Join(t.head, ""), "\x00\r") {
		return nil, fmt.Errorf("%w: %s: not UTF-8 with line feeds: save the file as that", api.ErrInvalid, name)
	}
	for _, n := range need {
		if _, ok := t.cols[n]; !ok {
			return nil, fmt.Errorf("%w: %s: no column %s in the header %.200q: want a first line that names %s",
				api.ErrInvalid, name, n, strings.Join(t.head, ","), strings.Join(need, ", "))
		}
	}
	return t, nil
}

// oneOf returns the first of these columns that exists.
func (t *table) oneOf(names ...string) (col int, ok bool) {
	for _, n := range names {
		if i, ok := t.cols[n]; ok {
			return i, true
		}
	}
	return 0, false
}

// each calls f for every row that is not empty, until it returns an error.
func (t *table) each(f func(row []string) error) error {
	for {
		t.src.row = maxTraceRow
		row, err := t.r.Read()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return fmt.Errorf("%s: %w", t.name, err)
		case !slices.ContainsFunc(row, func(cell string) bool { return strings.TrimSpace(cell) != "" }):
			continue
		case len(row) < len(t.head):
			return fmt.Errorf("%w: %s, row %d: %d columns: want %d", api.ErrInvalid, t.name, t.at(), len(row), len(t.head))
		}
		t.rows++
		if err := f(row); err != nil {
			return err
		}
	}
}

// number reads a column that must have a number from 0 to most.
func (t *table) number(row []string, col string, most float64) (float64, error) {
	return t.numberAt(row, t.cols[col], most)
}

func (t *table) numberAt(row []string, i int, most float64) (float64, error) {
	cell := strings.TrimSpace(row[i])
	// With semicolons between columns, a comma is probably a decimal separator.
	if t.r.Comma != ',' && strings.ContainsAny(cell, ".,") {
		t.points, t.commas = t.points || strings.Contains(cell, "."), t.commas || strings.Contains(cell, ",")
		if t.points && t.commas {
			return 0, fmt.Errorf("%w: %s, row %d, column %s: %.40q: some numbers have a point and others a comma: want only "+
				"one of them, as the decimal separator", api.ErrInvalid, t.name, t.at(), t.head[i], row[i])
		}
		cell = strings.ReplaceAll(cell, ",", ".")
	}
	x, err := strconv.ParseFloat(cell, 64)
	if err != nil || !(x >= 0 && x <= most) {
		return 0, fmt.Errorf("%w: %s, row %d, column %s: %.40q: want a number from 0 to %v", api.ErrInvalid, t.name,
			t.at(), t.head[i], row[i], most)
	}
	return x, nil
}

// text reads a column of text. It trims spaces and replaces line breaks.
func (t *table) text(row []string, col string) (string, error) {
	s := row[t.cols[col]]
	if !utf8.ValidString(s) {
		return "", fmt.Errorf("%w: %s, row %d, column %s: %.40q is no UTF-8 text: save the file as UTF-8", api.ErrInvalid,
			t.name, t.at(), col, s)
	}
	blank := func(c rune) bool { return unicode.IsSpace(c) || unicode.IsControl(c) || c == '\ufeff' }
	s = strings.Join(strings.FieldsFunc(s, blank), " ")
	if s == "" {
		return "", fmt.Errorf("%w: %s, row %d, column %s is empty", api.ErrInvalid, t.name, t.at(), col)
	}
	return s, nil
}

// ReadCSV reads calls from the columns at_ms, function, exec_ms and, if it exists, input_bytes.
func ReadCSV(r io.Reader, until time.Duration) (*Trace, error) {
	t, err := newTable("csv", r, "at_ms", "function", "exec_ms")
	if err != nil {
		return nil, err
	}
	_, sized := t.cols["input_bytes"]
	b := newBuilder("csv", until, 0)
	if err := t.each(func(row []string) error {
		at, err1 := t.number(row, "at_ms", 1e12)
		run, err2 := t.number(row, "exec_ms", maxMs)
		bytes := 0.0
		var err3 error
		if sized {
			bytes, err3 = t.number(row, "input_bytes", 1<<50)
		}
		name, err4 := t.text(row, "function")
		if err := errors.Join(err1, err2, err3, err4); err != nil {
			return err
		}
		f, err := b.function(name)
		if err != nil {
			return err
		}
		return b.call(TraceCall{At: time.Duration(at * 1e6), Function: f, Ms: run, InputBytes: int64(bytes)})
	}); err != nil {
		return nil, err
	}
	if t.rows == 0 {
		return nil, fmt.Errorf("%w: csv: a header, but no calls below it", api.ErrInvalid)
	}
	return b.done(), nil
}

// ReadAzure2021 reads Azure's trace of single calls. Its columns are app, func, end_timestamp and duration, in seconds.
// Time begins at the first end. Calls that began earlier are left out, because the trace has only the long ones of
// them.
func ReadAzure2021(r io.Reader, until time.Duration) (*Trace, error) {
	t, err := newTable("azure2021", r, "app", "func", "end_timestamp", "duration")
	if err != nil {
		return nil, err
	}
	// Rows may be in any order, so read all of them first.
	type rec struct {
		key      string
		from, ms float64
	}
	var all []rec
	first := math.Inf(1)
	names := map[string]string{} // share one string among all rows of a function
	if err := t.each(func(row []string) error {
		end, err1 := t.number(row, "end_timestamp", 1e10)
		d, err2 := t.number(row, "duration", maxMs/1000)
		if err := errors.Join(err1, err2); err != nil {
			return err
		}
		if len(all) >= 4*MaxCalls {
			return fmt.Errorf("%w: trace azure2021: more than %d rows", api.ErrTooLarge, 4*MaxCalls)
		}
		key := row[t.cols["app"]] + "/" + row[t.cols["func"]] // a function's hash is unique only within its app
		if known, ok := names[key]; ok {
			key = known
		} else {
			names[key] = key
		}
		all = append(all, rec{key, end - d, d * 1000})
		first = min(first, end)
		return nil
	}); err != nil {
		return nil, err
	}
	b := newBuilder("azure2021", until, 0)
	for _, x := range all {
		f, err := b.function(x.key)
		if err != nil {
			return nil, err
		}
		if err := b.call(TraceCall{At: time.Duration((x.from - first) * 1e9), Function: f, Ms: x.ms}); err != nil {
			return nil, err
		}
	}
	return b.done(), nil
}

// ReadFaaSRail reads a load specification of FaaSRail. The first column is avg or trace_avg_ms. mapped_wreq or
// mapped_bench and related columns may follow. Then there is a column of calls for each window of the given length,
// named by a minute ("25") or by minutes ("1-288"). Each row becomes one function with this mean run time. Calls come
// at random times in their window.
func ReadFaaSRail(r io.Reader, window, until time.Duration, seed uint64) (*Trace, error) {
	t, err := newTable("faasrail", r)
	if err != nil {
		return nil, err
	}
	avg, ok := t.oneOf("avg", "trace_avg_ms")
	if !ok {
		return nil, fmt.Errorf("%w: faasrail: no column avg or trace_avg_ms in the header %.200q", api.ErrInvalid,
			strings.Join(t.head, ","))
	}
	var windows []int
	for i, h := range t.head {
		from, to, span := strings.Cut(h, "-")
		_, err := strconv.ParseUint(from, 10, 32)
		if err == nil && span {
			_, err = strconv.ParseUint(to, 10, 32)
		}
		if err == nil {
			windows = append(windows, i)
		}
	}
	if len(windows) == 0 {
		return nil, fmt.Errorf(
			"%w: faasrail: no column of a window in the header %.200q: want numbers, or ranges like "+
				"1-288, after the mapped ones",
			api.ErrInvalid, strings.Join(t.head, ","),
		)
	}
	bench, mapped := t.oneOf("mapped_bench", "mapped_wreq")
	b := newBuilder("faasrail", until, seed)
	if err := t.each(func(row []string) error {
		run, err := t.numberAt(row, avg, maxMs)
		if err != nil {
			return err
		}
		key := fmt.Sprintf("row%d", t.rows)
		if mapped {
			key = row[bench] + "-" + key
		}
		f, err := b.function(key)
		if err != nil {
			return err
		}
		return b.windows(t, row, windows, window, func() TraceCall { return TraceCall{Function: f, Ms: run} })
	}); err != nil {
		return nil, err
	}
	return b.done(), nil
}

// windows adds the calls of one row.
func (b *builder) windows(t *table, row []string, cols []int, window time.Duration, draw func() TraceCall) error {
	for k, i := range cols {
		begins := time.Duration(k) * window
		if begins >= b.until {
			return nil
		}
		n, err := t.numberAt(row, i, 1e9)
		if err != nil {
			return err
		}
		for range int(n) {
			c := draw()
			c.At = begins + time.Duration(b.rng.Float64()*float64(window))
			if err := b.call(c); err != nil {
				return err
			}
		}
	}
	return nil
}

// percentiles are the percentiles of run times in Azure 2019.
var percentiles = []float64{0, .01, .25, .5, .75, .99, 1}

// ReadAzure2019 reads the first day in a directory with Azure's trace of 2019. It needs the files with calls per minute
// and with percentiles of run times. The file with memory by app is optional. It begins at the minute from of the day.
// Calls come at random times in their minute. Run times are interpolated between the percentiles on a logarithmic
// scale.
func ReadAzure2019(dir fs.FS, from int, until time.Duration, seed uint64) (*Trace, error) {
	day, err := dayOf(dir)
	if err != nil {
		return nil, err
	}
	durations := map[string][7]float64{}
	err = readDay(dir, "function_durations_percentiles"+day, true,
		[]string{"HashApp", "HashFunction", "percentile_Average_0", "percentile_Average_1", "percentile_Average_25",
			"percentile_Average_50", "percentile_Average_75", "percentile_Average_99", "percentile_Average_100"},
		func(t *table, row []string) error {
			var q [7]float64
			for i, p := range []string{"0", "1", "25", "50", "75", "99", "100"} {
				col := t.cols["percentile_Average_"+p]
				if x, err := strconv.ParseFloat(strings.TrimSpace(row[col]), 64); err == nil && x < 0 {
					row[col] = "0" // five functions of the first day have negative means, which the authors call an error
				}
				var err error
				if q[i], err = t.numberAt(row, col, maxMs); err != nil {
					return err
				}
				if i > 0 {
					q[i] = max(q[i], q[i-1])
				}
			}
			if len(durations) >= maxTraceFunctions {
				return fmt.Errorf("%w: azure2019: more than %d functions", api.ErrTooLarge, maxTraceFunctions)
			}
			durations[row[t.cols["HashApp"]]+"/"+row[t.cols["HashFunction"]]] = q
			return nil
		})
	if err != nil {
		return nil, err
	}
	memory := map[string]int{}
	err = readDay(dir, "app_memory_percentiles"+day, false, []string{"HashApp", "AverageAllocatedMb"},
		func(t *table, row []string) error {
			mb, err := t.number(row, "AverageAllocatedMb", 1<<20)
			if len(memory) < maxTraceFunctions {
				memory[row[t.cols["HashApp"]]] = int(max(mb, 16))
			}
			return err
		})
	if err != nil {
		return nil, err
	}
	b := newBuilder("azure2019", until, seed)
	err = readDay(dir, azureCalls+day, true, []string{"HashApp", "HashFunction", strconv.Itoa(from + 1)},
		func(t *table, row []string) error {
			app := row[t.cols["HashApp"]]
			key := app + "/" + row[t.cols["HashFunction"]]
			var minutes []int
			for m := from + 1; ; m++ {
				i, ok := t.cols[strconv.Itoa(m)]
				if !ok || time.Duration(m-from-1)*time.Minute >= until {
					break
				}
				minutes = append(minutes, i)
			}
			q, ok := durations[key]
			if !ok {
				b.t.UntimedFunctions++
				for _, i := range minutes {
					n, err := t.numberAt(row, i, 1e9)
					if err != nil {
						return err
					}
					b.t.UntimedCalls += int(n)
				}
				return nil
			}
			f, err := b.function(key)
			if err != nil {
				return err
			}
			if mb := memory[app]; mb > 0 {
				b.t.Functions[f].MemoryMB = mb
			}
			return b.windows(t, row, minutes, time.Minute,
				func() TraceCall { return TraceCall{Function: f, Ms: drawBetween(&q, b.rng.Float64())} })
		})
	if err != nil {
		return nil, err
	}
	return b.done(), nil
}

// drawBetween returns the value at u of the distribution through the percentiles. It interpolates on a logarithmic
// scale.
func drawBetween(q *[7]float64, u float64) float64 {
	k := 1
	for k < 6 && u > percentiles[k] {
		k++
	}
	lo, hi := math.Log(max(q[k-1], .5)), math.Log(max(q[k], .5))
	return math.Exp(lo + (hi-lo)*(u-percentiles[k-1])/(percentiles[k]-percentiles[k-1]))
}

// azureCalls is the prefix of the files with a day's calls.
const azureCalls = "invocations_per_function_md"

// dayOf returns the common suffix of the first day's file names, without ".csv".
func dayOf(dir fs.FS) (string, error) {
	names, err := fs.Glob(dir, azureCalls+"*.csv*")
	if err != nil {
		return "", err
	}
	if len(names) == 0 {
		return "", fmt.Errorf("%w: azure2019: no file %s*.csv in the directory", api.ErrInvalid, azureCalls)
	}
	day, _, _ := strings.Cut(strings.TrimPrefix(slices.Min(names), azureCalls), ".csv")
	return day, nil
}

// readDay reads the file with this prefix, which may be compressed.
func readDay(dir fs.FS, prefix string, must bool, need []string, each func(*table, []string) error) error {
	names, err := fs.Glob(dir, prefix+".csv*")
	if err != nil {
		return err
	}
	if len(names) == 0 {
		if must {
			return fmt.Errorf("%w: azure2019: no file %s.csv in the directory", api.ErrInvalid, prefix)
		}
		return nil
	}
	slices.Sort(names)
	f, err := dir.Open(names[0])
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	t, err := newTable(names[0], f, need...)
	if err != nil {
		return err
	}
	return t.each(func(row []string) error { return each(t, row) })
}
