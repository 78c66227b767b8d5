package blockcache

// The tail of an object is the footer that locates its pieces. Caching it on disk lets a restarted
// process read cached pieces while the source is unavailable. A tail can therefore evict pieces,
// but is removed only with its object. Tails use at most half of the disk tier.

// tailOffset is the sentinel offset in the name of a file that caches an object's footer (its
// tail).
const tailOffset = -1

// Tail returns the bytes saved by StoreTail, possibly in an earlier process, or nil. The caller
// must verify them, because a crash can corrupt the file.
func (c *Cache) Tail(o *Object) []byte {
	c.mu.Lock()
	var f *file
	if dir := c.disk.dirs[o.Name]; dir != nil {
		f = dir.tail
	}
	c.mu.Unlock()
	if f == nil {
		return nil
	}
	raw := make([]byte, f.length)
	if c.readFile(f, raw) != nil {
		return nil
	}
	return raw
}

// StoreTail writes the tail of an object to disk, replacing any previous one. Disk errors are only
// counted.
func (c *Cache) StoreTail(o *Object, raw []byte) {
	f := c.reserveTail(o, span{tailOffset, int64(len(raw))})
	if f == nil {
		return
	}
	err := c.write(f, raw)
	c.mu.Lock()
	defer c.unlock()
	c.finishWrite(f, err)
}

func (c *Cache) reserveTail(o *Object, s span) *file {
	c.mu.Lock()
	defer c.unlock()
	d := &c.disk
	if dir := d.dirs[o.Name]; dir != nil && dir.tail != nil {
		c.dropFile(dir.tail)
	}
	if o.evicted || o.Local || d.tailBytes+s.size() > c.cfg.DiskBytes/2 {
		return nil
	}
	for d.bytes+s.size() > c.cfg.DiskBytes {
		last := d.files.last()
		if last == nil {
			return nil
		}
		d.evictions++
		c.dropFile(last)
	}
	return d.add(c.objectDir(o.Name), s)
}
