package ids

import "slices"

// pendingIDs maps each pending id to its claim. It is a hash table with chains. A Go map would be slower:
// it would hash each id again, although that is a digest already. The cells of a batch lie side by side,
// so only the small heads are read at random. The zero value is empty.
type pendingIDs struct {
	heads []uint32    // for each hash: the number of its first cell. Their number is a power of two
	cells []pendingID // numbered from 1
	free  uint32      // the first free cell
	len   int
	read  uint32 // see warm.go
}

type pendingID struct {
	id    ID
	claim *Claim // nil if the cell is free
	next  uint32 // the next cell with the same hash, or the next free one
}

// headsPerID keeps most chains empty, so that the processor guesses their length.
const headsPerID = 4

// head returns the beginning of an id's chain. After a tombstone, only an id's second half changes.
func (p *pendingIDs) head(id *ID) *uint32 {
	return &p.heads[int((id[0]+id[1])*0x9e3779b97f4a7c15>>32)&(len(p.heads)-1)]
}

// link returns the link to the cell with an id, or the 0 at the end of its chain. There must be heads.
func (p *pendingIDs) link(id *ID) *uint32 {
	link := p.head(id)
	for *link != 0 && p.cells[*link-1].id != *id {
		link = &p.cells[*link-1].next
	}
	return link
}

// get returns the claim of an id, nil if it is not pending.
func (p *pendingIDs) get(id ID) *Claim {
	if p.len > 0 {
		if n := *p.link(&id); n != 0 {
			return p.cells[n-1].claim
		}
	}
	return nil
}

// set makes an id pending in a claim. It reports whether the id was free.
func (p *pendingIDs) set(id ID, c *Claim) (wasFree bool) {
	p.grow(1)
	link := p.link(&id)
	wasFree = *link == 0
	if wasFree {
		if p.free == 0 {
			p.cells = p.cells[:len(p.cells)+1]
			p.free = uint32(len(p.cells))
		}
		cell := &p.cells[p.free-1]
		*link, p.free = p.free, cell.next
		cell.id, cell.next = id, 0
		p.len++
	}
	p.cells[*link-1].claim = c
	return wasFree
}

// remove frees an id.
func (p *pendingIDs) remove(id ID) {
	if p.len == 0 {
		return
	}
	if link := p.link(&id); *link != 0 {
		n, cell := *link, &p.cells[*link-1]
		*link = cell.next
		cell.claim = nil
		cell.next = p.free
		p.free = n
		p.len--
	}
}

// grow makes room for n more ids.
func (p *pendingIDs) grow(n int) {
	if p.len+n > cap(p.cells) {
		p.resize(p.len + n)
	}
}

// resize moves the ids into the smallest table that has room for n.
func (p *pendingIDs) resize(n int) {
	old, room := *p, 2
	for room < n {
		room *= 2
	}
	*p = pendingIDs{heads: make([]uint32, headsPerID*room), cells: make([]pendingID, 0, room)}
	for id, c := range old.all {
		p.set(id, c)
	}
}

// removeFunc frees the ids of some claims. It shrinks the table to the size that is needed now.
func (p *pendingIDs) removeFunc(isOver func(*Claim) bool) {
	p.cells = slices.DeleteFunc(p.cells, func(cell pendingID) bool { return cell.claim == nil || isOver(cell.claim) })
	p.resize(len(p.cells))
}

// all yields each id with its claim. Nothing may change meanwhile.
func (p *pendingIDs) all(yield func(ID, *Claim) bool) {
	for _, cell := range p.cells {
		if cell.claim != nil && !yield(cell.id, cell.claim) {
			return
		}
	}
}

// claimOf returns the claim of the first record that is pending, nil if none is.
func (t *Table) claimOf(batch []Record) *Claim {
	for i := 0; i < len(batch) && t.pending.len > 0; i++ {
		t.pending.warm(toWarm(i, batch[i:]))
		if c := t.pending.get(batch[i].ID); c != nil {
			return c
		}
	}
	return nil
}
