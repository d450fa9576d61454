package learner

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"math/bits"
	"slices"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/rubato-faas/rubato/api"
)

// Limits of a tree from an untrusted source. Larger ones are rejected.
const (
	MaxTreeNodes = 2047
	// MaxTreeDepth limits the steps of one prediction.
	MaxTreeDepth = 64
	// MaxTreeBytes limits an encoded tree.
	MaxTreeBytes  = 18 << 10
	treeVersion   = 2
	maxTreeSplits = (MaxTreeNodes - 1) / 2
	maxMean       = 30 // |ln ms|; e^30 ms are 340 years
)

// ErrSchema means that a tree has another feature schema, or a format that this release cannot read. The shared model
// is not damaged.
var ErrSchema = fmt.Errorf("%w: tree of another schema", api.ErrInvalid)

// Tree is a regression tree as zones exchange it. Its thresholds are real values, so that it means the same on every
// grid. It predicts ln(measured/averages). A Tree is immutable, and has passed all checks.
//
// It stays encoded (docs/internals/forest-format.md), in about nine bytes for each leaf, until a forest compiles it.
// Its digest is that of the encoding.
type Tree struct {
	zone   string
	born   uint64
	digest string
	raw    []byte
	// The parts are slices of raw.
	nodes []byte // in preorder, one bit for each node, lowest bit first; 1: a split
	feats []byte // features of the distinct splits, sorted by feature and threshold
	edges []byte // thresholds that belong to feats: float32, little-endian
	// which has, for each split, its index into feats: 1 byte if there are at most 256 entries, otherwise 2 bytes.
	which  []byte
	scale  []byte // two float32: the smallest mean, and the difference between two steps
	means  []byte // uint16 for each leaf
	spread []byte // one byte for each leaf: its variance on a logarithmic scale
	counts []byte // one byte for each leaf: log2 of its samples
}

// leafOut is the prediction of a leaf.
type leafOut struct{ Mean, Variance float32 }

// Digest returns the SHA-256 of the encoding, in hex. It is the tree's name in manifests and object stores.
func (t *Tree) Digest() string { return t.digest }

// Zone returns the zone that grew the tree.
func (t *Tree) Zone() string { return t.zone }

// Born returns how many rows its zone had learned when the tree was grown. That zone may evaluate the tree only on
// later rows.
func (t *Tree) Born() uint64 { return t.born }

// Leaves returns the number of leaves.
func (t *Tree) Leaves() int { return len(t.counts) }

// Info describes the tree as one of the shared trees.
func (t *Tree) Info() TreeInfo {
	return TreeInfo{Digest: t.digest, Zone: t.zone, Kind: KindPool, Born: t.born}
}

// newTree makes a tree for export from the result of a grower. Rounding changes a mean by at most 1/131,070 of the
// range of all means, and a variance by at most a twelfth.
func newTree(zone string, born uint64, g *Grid, shape []split, leaves []leafStat) (*Tree, error) {
	t := &Tree{zone: zone, born: born, nodes: make([]byte, (len(shape)+7)/8)}
	t.addSplits(g, shape)
	t.addLeaves(leaves)
	b, err := t.encode()
	if err != nil {
		return nil, err
	}
	return decodeTree(b, len(g.edges)) // check the tree as its receiver will
}

// edge is one of the distinct splits of a tree.
type edge struct {
	feat uint8
	at   float32
}

func (t *Tree) addSplits(g *Grid, shape []split) {
	var of, dict []edge
	for i, s := range shape {
		if s.feat != leafMark {
			t.nodes[i/8] |= 1 << (i % 8)
			of = append(of, edge{s.feat, g.threshold(int(s.feat), s.bin)})
		}
	}
	dict = slices.Clone(of)
	slices.SortFunc(dict, compareEdges)
	dict = slices.Compact(dict)
	for _, e := range dict {
		t.feats = append(t.feats, e.feat)
		t.edges = appendFloat(t.edges, e.at)
	}
	for _, e := range of {
		i, _ := slices.BinarySearchFunc(dict, e, compareEdges)
		if t.which = append(t.which, byte(i)); len(dict) > 256 {
			t.which = append(t.which, byte(i>>8))
		}
	}
}

func compareEdges(a, b edge) int {
	return cmp.Or(cmp.Compare(a.feat, b.feat), cmp.Compare(a.at, b.at))
}

func (t *Tree) addLeaves(leaves []leafStat) {
	lo, hi := float32(math.Inf(1)), float32(math.Inf(-1))
	for i := range leaves {
		lo, hi = min(lo, leaves[i].Mean), max(hi, leaves[i].Mean)
	}
	step := (hi - lo) / math.MaxUint16
	t.scale = appendFloat(appendFloat(nil, lo), step)
	for i := range leaves {
		q := 0.
		if step > 0 {
			q = math.Round(float64(leaves[i].Mean-lo) / float64(step))
		}
		t.means = binary.LittleEndian.AppendUint16(t.means, uint16(min(max(q, 0), math.MaxUint16)))
		t.spread = append(t.spread, spreadCode(leaves[i].variance()))
		t.counts = append(t.counts, uint8(bits.Len32(uint32(leaves[i].N))-1))
	}
}

// spreadCode returns 4 log2(variance) + 128, from 1 to maxSpread. 0 stands for no variance.
func spreadCode(variance float32) uint8 {
	if !(variance > 0) {
		return 0
	}
	return uint8(min(max(math.Round(4*math.Log2(float64(variance))+128), 1), maxSpread))
}

// maxSpread is the code of a variance of 1,024 (of ln ms, squared). The limit keeps one tree from making every
// estimate uncertain.
const maxSpread = 128 + 4*10

// spreadOf is the inverse of spreadCode.
var spreadOf = func() (v [256]float32) {
	for c := 1; c < len(v); c++ {
		v[c] = float32(math.Exp2((float64(c) - 128) / 4))
	}
	return v
}()

func appendFloat(b []byte, x float32) []byte {
	return binary.LittleEndian.AppendUint32(b, math.Float32bits(x))
}

// floatAt returns the i-th float of b.
func floatAt(b []byte, i int) float32 {
	return math.Float32frombits(binary.LittleEndian.Uint32(b[4*i:]))
}

// EncodeTree returns t's encoding. Do not modify it. Equal trees have equal encodings.
func EncodeTree(t *Tree) []byte { return t.raw }

func (t *Tree) encode() ([]byte, error) {
	w := newWriter(treeVersion)
	t.write(w)
	return w.finish("encode tree", math.MaxInt)
}

// write writes everything after the version.
func (t *Tree) write(w *writer) {
	w.u64(uint64(SchemaEpoch))
	w.str(t.zone)
	w.u64(t.born)
	for _, part := range t.parts() {
		w.bytes(*part)
	}
}

// parts returns the remaining parts of t, in order.
func (t *Tree) parts() []*[]byte {
	return []*[]byte{&t.nodes, &t.feats, &t.edges, &t.which, &t.scale, &t.means, &t.spread, &t.counts}
}

// DecodeTree decodes and checks a tree from an untrusted source. It keeps a copy of b, and allocates almost nothing
// else.
func DecodeTree(b []byte) (*Tree, error) { return decodeTree(bytes.Clone(b), int(api.NumFeatures)) }

// decodeTree is DecodeTree for rows with another number of features. It keeps b.
func decodeTree(b []byte, width int) (*Tree, error) {
	if err := checkSize("decode tree", b, MaxTreeBytes); err != nil {
		return nil, err
	}
	if len(b) > 0 && b[0] != treeVersion && b[0] < 0x80 { // a small number in msgpack
		return nil, fmt.Errorf("learner decode tree: %w: format %d, this program reads %d",
			ErrSchema, b[0], treeVersion)
	}
	r := newReader(b, treeVersion)
	if e := r.u64(); r.err == nil && e != uint64(SchemaEpoch) {
		return nil, fmt.Errorf("learner decode tree: %w: feature schema %d, this program uses %d",
			ErrSchema, e, SchemaEpoch)
	}
	t := &Tree{zone: r.str(api.MaxNameLen), born: r.u64(), raw: b}
	for _, part := range t.parts() {
		*part = r.view(MaxTreeBytes)
	}
	err := r.end()
	if err == nil {
		err = t.check(width)
	}
	if err == nil && !canonical(t, b) {
		err = fmt.Errorf("%w: not the canonical encoding", api.ErrInvalid)
	}
	if err != nil {
		return nil, fmt.Errorf("learner decode tree: %w", err)
	}
	t.digest = api.SHA256(b)
	return t, nil
}

// canonical reports whether the encoding of t is b. It does not store the encoding.
func canonical(t *Tree, b []byte) bool {
	m := &matcher{left: b}
	w := &writer{enc: msgpack.NewEncoder(m)}
	w.u64(treeVersion)
	t.write(w)
	return w.err == nil && len(m.left) == 0
}

// matcher is a writer that fails at the first byte that differs from the expected one.
type matcher struct{ left []byte }

// Write implements io.Writer.
func (m *matcher) Write(p []byte) (int, error) {
	if !bytes.HasPrefix(m.left, p) {
		return 0, api.ErrInvalid
	}
	m.left = m.left[len(p):]
	return len(p), nil
}

// check checks everything that a prediction relies on.
func (t *Tree) check(width int) error {
	if err := api.CheckName("zone", t.zone); err != nil {
		return err
	}
	leaves, dict := len(t.counts), len(t.feats)
	splits := leaves - 1
	if leaves < 1 || splits > maxTreeSplits || dict > splits ||
		len(t.nodes) != (splits+leaves+7)/8 || len(t.edges) != 4*dict {
		return badTree("the arrays' lengths do not fit")
	}
	if !wholeTree(t.nodes, splits+leaves) {
		return badTree("nodes must be one tree in preorder, not too deep")
	}
	for i := range dict {
		if int(t.feats[i]) >= width || !isFinite(floatAt(t.edges, i)) {
			return badTree("splits must be on known features, at finite thresholds")
		}
	}
	if slices.Max(t.counts) > 31 {
		return badTree("count out of range")
	}
	return t.checkPacked(splits)
}

func badTree(what string) error { return fmt.Errorf("%w: tree: %s", api.ErrInvalid, what) }

func isFinite(x float32) bool { return x == x && !math.IsInf(float64(x), 0) }

// checkPacked checks the parts that only format 2 has.
func (t *Tree) checkPacked(splits int) error {
	leaves, dict := splits+1, len(t.feats)
	wide := 1 + bit(dict > 256)
	if len(t.which) != splits*wide || len(t.scale) != 8 || len(t.means) != 2*leaves || len(t.spread) != leaves {
		return badTree("the arrays' lengths do not fit")
	}
	for i := 1; i < dict; i++ {
		if compareEdges(edge{t.feats[i-1], floatAt(t.edges, i-1)}, edge{t.feats[i], floatAt(t.edges, i)}) >= 0 {
			return badTree("splits must be in ascending order")
		}
	}
	var used [maxTreeSplits]bool
	seen := 0
	for k := range splits {
		i := t.whichOf(k)
		if i >= dict {
			return badTree("split out of range")
		}
		if !used[i] {
			used[i] = true
			seen++
		}
	}
	if seen != dict {
		return badTree("a split that no node uses")
	}
	lo, step := float64(floatAt(t.scale, 0)), float64(floatAt(t.scale, 1))
	if !(math.Abs(lo) <= maxMean && step >= 0 && lo+step*math.MaxUint16 <= maxMean*1.001) {
		return badTree("means out of range")
	}
	if slices.Max(t.spread) > maxSpread {
		return badTree("variance out of range")
	}
	return nil
}

// wholeTree reports whether the first n bits of nodes are one tree in preorder, at most MaxTreeDepth deep,
// and the rest of the last byte is zero. For each ancestor, open tells whether its right child is still to come.
func wholeTree(nodes []byte, n int) bool {
	var open [MaxTreeDepth]bool
	depth := 0
	for i := range n {
		if nodes[i/8]>>(i%8)&1 == 1 {
			if depth == MaxTreeDepth {
				return false
			}
			open[depth] = true
			depth++
			continue
		}
		for depth > 0 && !open[depth-1] {
			depth--
		}
		if depth == 0 {
			return i == n-1 && (n%8 == 0 || nodes[n/8]>>(n%8) == 0)
		}
		open[depth-1] = false
	}
	return false
}

// whichOf returns the index of the k-th split into feats and edges.
func (t *Tree) whichOf(k int) int {
	if len(t.feats) > 256 {
		return int(binary.LittleEndian.Uint16(t.which[2*k:]))
	}
	return int(t.which[k])
}

// compile returns the tree on grid g: its nodes, and the predictions of its leaves.
func (t *Tree) compile(g *Grid) ([]split, []leafOut) {
	bins := make([]uint8, len(t.feats))
	for i := range bins {
		bins[i] = g.splitBin(int(t.feats[i]), floatAt(t.edges, i))
	}
	leaf := make([]leafOut, len(t.counts))
	for i := range leaf {
		leaf[i] = t.leafAt(i)
	}
	return t.shape(bins), leaf
}

func (t *Tree) leafAt(i int) leafOut {
	lo, step := float64(floatAt(t.scale, 0)), float64(floatAt(t.scale, 1))
	q := binary.LittleEndian.Uint16(t.means[2*i:])
	return leafOut{float32(lo + step*float64(q)), spreadOf[t.spread[i]]}
}

// shape returns the nodes. bins has the bin for each entry of feats; nil means zeros.
func (t *Tree) shape(bins []uint8) []split {
	shape := make([]split, 2*len(t.counts)-1)
	var open [MaxTreeDepth]int // splits whose right child is still to come, innermost last
	depth, leaves := 0, 0
	for i := range shape {
		if t.nodes[i/8]>>(i%8)&1 == 1 {
			k := t.whichOf(i - leaves)
			shape[i] = split{feat: t.feats[k]}
			if bins != nil {
				shape[i].bin = bins[k]
			}
			open[depth], depth = i, depth+1
			continue
		}
		shape[i] = split{feat: leafMark, next: uint16(leaves)}
		if leaves++; depth > 0 {
			depth--
			shape[open[depth]].next = uint16(i + 1)
		}
	}
	return shape
}

// wellFormed reports whether shape is one tree in preorder, with its leaves numbered in order, that only uses the
// given number of features. Such a tree has no cycles, children come after their parents, and no node has two
// parents.
func wellFormed(shape []split, leaves, depth, features int) bool {
	if len(shape) != 2*leaves-1 || leaves < 1 || len(shape) > MaxTreeNodes {
		return false
	}
	var open []int // right children to come, innermost last
	leaf := 0
	for i, s := range shape {
		if i > 0 && shape[i-1].feat == leafMark {
			if len(open) == 0 || open[len(open)-1] != i {
				return false
			}
			open = open[:len(open)-1]
		}
		switch {
		case s.feat == leafMark:
			if int(s.next) != leaf {
				return false
			}
			leaf++
		case int(s.feat) >= features || s.bin >= api.MaxBins || len(open) >= depth:
			return false
		default:
			open = append(open, int(s.next))
		}
	}
	return len(open) == 0 && leaf == leaves && shape[len(shape)-1].feat == leafMark
}
