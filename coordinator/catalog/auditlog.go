package catalog

import (
	"cmp"
	"container/heap"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
)

// Limits of the audit log. Beyond a limit, the tenant that has the most loses its oldest record. So a flood of changes
// displaces only its own tenant's records, and those of tenants that have even more.
const (
	// MaxAccessAuditBytes limits the verified records of tenants, tokens and issuers. MaxAuditBytes limits all others.
	MaxAccessAuditBytes = 16 << 20
	MaxAuditBytes       = 32 << 20
	// minRecordBytes is what a record counts besides its text. So the limits of bytes also limit the number.
	minRecordBytes = 256
	// maxAuditPageBytes limits a page, so that it fits into a command, and as JSON into a message.
	maxAuditPageBytes = 128 << 10
)

func recordBytes(r *api.AuditRecord) int {
	return minRecordBytes + len(r.Author) + len(r.Tenant) + len(r.Action) + len(r.Name) + len(r.Detail)
}

// records are sorted, oldest first. A record is replaced, never modified, since snapshots share it.
type records []*api.AuditRecord

func (l records) search(r *api.AuditRecord) (at int, found bool) {
	return slices.BinarySearchFunc(l, r, (*api.AuditRecord).Compare)
}

func (l *records) insert(r *api.AuditRecord) {
	at, _ := l.search(r)
	*l = slices.Insert(*l, at, r)
}

// auditLog keeps the audit records.
type auditLog struct {
	all           records
	access, other auditBudget
}

func newAuditLog() auditLog {
	return auditLog{
		access: auditBudget{limit: MaxAccessAuditBytes, byTenant: map[string]*trail{}},
		other:  auditBudget{limit: MaxAuditBytes, byTenant: map[string]*trail{}},
	}
}

// auditBudget has the records that share a limit. It is a heap of trails, with the next one to lose a record on top.
type auditBudget struct {
	limit, bytes int
	byTenant     map[string]*trail
	trails       []*trail
}

// trail has a tenant's records in one budget. It is never empty.
type trail struct {
	records
	bytes int
	at    int // in auditBudget.trails
}

func (b *auditBudget) Len() int { return len(b.trails) }

// Less is a total order, so that a replica that has read a snapshot evicts the same records as the others.
func (b *auditBudget) Less(i, j int) bool {
	x, y := b.trails[i], b.trails[j]
	return cmp.Or(cmp.Compare(y.bytes, x.bytes), x.records[0].Compare(y.records[0])) < 0
}

func (b *auditBudget) Swap(i, j int) {
	b.trails[i], b.trails[j] = b.trails[j], b.trails[i]
	b.trails[i].at, b.trails[j].at = i, j
}

func (b *auditBudget) Push(t any) {
	t.(*trail).at = len(b.trails)
	b.trails = append(b.trails, t.(*trail))
}

func (b *auditBudget) Pop() any {
	last := len(b.trails) - 1
	t := b.trails[last]
	b.trails = slices.Delete(b.trails, last, last+1)
	return t
}

func (b *auditBudget) add(r *api.AuditRecord) {
	n := recordBytes(r)
	b.bytes += n
	t := b.byTenant[r.Tenant]
	if t == nil {
		b.byTenant[r.Tenant] = &trail{records: records{r}, bytes: n}
		heap.Push(b, b.byTenant[r.Tenant])
		return
	}
	t.insert(r)
	t.bytes += n
	heap.Fix(b, t.at)
}

// evict removes the oldest record of the largest trail, and returns it.
func (b *auditBudget) evict() *api.AuditRecord {
	t := b.trails[0]
	r := t.records[0]
	b.bytes -= recordBytes(r)
	if len(t.records) == 1 {
		heap.Pop(b)
		delete(b.byTenant, r.Tenant)
		return r
	}
	t.records[0], t.records = nil, t.records[1:]
	t.bytes -= recordBytes(r)
	heap.Fix(b, 0)
	return r
}

// of returns a tenant's records.
func (b *auditBudget) of(tenant string) records {
	if t := b.byTenant[tenant]; t != nil {
		return t.records
	}
	return nil
}

// add keeps a record. It returns false if there is one with the same time and revision.
func (l *auditLog) add(r api.AuditRecord) bool {
	if _, found := l.all.search(&r); found {
		return false
	}
	b := &l.other
	if noun, _, _ := strings.Cut(r.Action, "."); r.Verified && api.ResourceKind(noun).IsAccess() {
		b = &l.access
	}
	l.all.insert(&r)
	for b.add(&r); b.bytes > b.limit; {
		at, _ := l.all.search(b.evict())
		l.all = slices.Delete(l.all, at, at+1)
	}
	return true
}

// markFormer sets api.AuditRecord.Former in all records of a tenant.
func (l *auditLog) markFormer(tenant string) {
	for _, list := range []records{l.access.of(tenant), l.other.of(tenant)} {
		for i, r := range list {
			former := *r
			former.Former = true
			at, _ := l.all.search(r)
			list[i], l.all[at] = &former, &former
		}
	}
}

// AuditRequest is a query, and who asks.
type AuditRequest struct {
	api.AuditQuery
	// Operator also selects the records of former tenants.
	Operator bool `json:"operator,omitempty"`
}

// Audit returns a page of the audit log. Its cost depends on the size of a page, and hardly on that of the log.
func (c *Catalog) Audit(q AuditRequest) (api.AuditPage, error) {
	lists := []records{c.audit.all}
	if q.Tenant != "" {
		lists = []records{c.audit.access.of(q.Tenant), c.audit.other.of(q.Tenant)}
	}
	limit := api.MaxAuditPage
	if q.Limit > 0 {
		limit = min(q.Limit, limit)
	}
	var found records
	for _, list := range lists {
		if q.Before != "" {
			before, err := api.ParseAuditCursor(q.Before)
			if err != nil {
				return api.AuditPage{}, err
			}
			end, _ := list.search(&before)
			list = list[:end]
		}
		found = append(found, list[max(len(list)-limit-1, 0):]...) // one more shows whether there is a next page
	}
	slices.SortFunc(found, (*api.AuditRecord).Compare)
	page, size := api.AuditPage{Records: []api.AuditRecord{}}, 0
	for _, r := range slices.Backward(found) {
		if r.UnixMs < q.SinceMs || r.Former && !q.Operator { // so are all older ones
			break
		}
		if size += recordBytes(r); len(page.Records) == limit || size > maxAuditPageBytes {
			page.Next = page.Records[len(page.Records)-1].Cursor()
			break
		}
		page.Records = append(page.Records, *r)
	}
	return page, nil
}

// AuditBatches splits records into lists that each fit into a RestoreAudit.
func AuditBatches(all []api.AuditRecord) (batches [][]api.AuditRecord) {
	for len(all) > 0 {
		n, size := 1, recordBytes(&all[0])
		for ; n < min(len(all), api.MaxAuditPage) && size+recordBytes(&all[n]) <= maxAuditPageBytes; n++ {
			size += recordBytes(&all[n])
		}
		batches, all = append(batches, all[:n]), all[n:]
	}
	return batches
}
