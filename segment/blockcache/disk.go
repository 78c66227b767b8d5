package blockcache

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
)

// disk tracks the disk tier, which stores the raw bytes of each piece in
// <object>/<offset>-<length>. File names are the only index and nothing is fsynced: every read
// verifies checksums, so a file torn by a crash only causes a miss. Guarded by Cache.mu.
type disk struct {
	dirs map[string]*objectDir
	// files is the LRU list of completely written pieces.
	files             list[file]
	bytes, tailBytes  int64 // total size of all files, and of the cached footers among them
	evictions, errors int64
}

// objectDir holds the files of one object.
type objectDir struct {
	path  string
	files map[span]*file
	tail  *file // the cached footer (tail.go), or nil; also listed in files
	bytes int64
}

// span is the byte range of a piece in its object.
type span struct{ offset, length int64 }

func (p *Piece) span() span { return span{p.Offset, p.Length} }

// file is a piece that is on disk or being written.
type file struct {
	link link[file]
	dir  *objectDir
	span
	used    int64
	dropped bool
}

// diskBlock is the assumed allocation unit of the file system.
const diskBlock = 4096

func (s span) size() int64 { return max((s.length+diskBlock-1)&^(diskBlock-1), diskBlock) }

func (s span) name() string { return fmt.Sprintf("%d-%d", s.offset, s.length) }

func (f *file) path() string { return filepath.Join(f.dir.path, f.name()) }

// openDisk indexes existing cache files up to the size limit and removes the rest. It disables the
// disk tier if the directory cannot be listed.
func (c *Cache) openDisk() {
	c.disk.dirs = map[string]*objectDir{}
	if c.cfg.Dir == "" {
		c.cfg.DiskBytes = 0
		return
	}
	objects, err := c.cfg.FS.List(c.cfg.Dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		c.cfg.DiskBytes, c.disk.errors = 0, 1
		return
	}
	c.mu.Lock()
	defer c.unlock()
	for _, object := range objects {
		dir := c.objectDir(object)
		// Treat an unreadable directory as empty. Retain can still remove it later.
		names, _ := c.cfg.FS.List(dir.path)
		for _, name := range names {
			var s span
			if _, err := fmt.Sscanf(name, "%d-%d", &s.offset, &s.length); err != nil || s.name() != name ||
				s.length < 0 || s.length > c.cfg.DiskBytes-c.disk.bytes-diskBlock {
				c.dropped.files = append(c.dropped.files, filepath.Join(dir.path, name))
				continue
			}
			if f := c.disk.add(dir, s); f != dir.tail {
				c.disk.files.push(&f.link, f)
			}
		}
	}
}

func (c *Cache) objectDir(object string) *objectDir {
	dir := c.disk.dirs[object]
	if dir == nil {
		dir = &objectDir{path: filepath.Join(c.cfg.Dir, object), files: map[span]*file{}}
		c.disk.dirs[object] = dir
	}
	return dir
}

func (d *disk) add(dir *objectDir, s span) *file {
	f := &file{dir: dir, span: s}
	dir.files[s] = f
	dir.bytes += s.size()
	d.bytes += s.size()
	if s.offset == tailOffset {
		dir.tail, d.tailBytes = f, d.tailBytes+s.size()
	}
	return f
}

// find returns the cache file of p, or nil if there is none or it is still being written.
func (d *disk) find(o *Object, p *Piece) *file {
	if dir := d.dirs[o.Name]; dir != nil {
		if f := dir.files[p.span()]; f != nil && f.link.listed() {
			return f
		}
	}
	return nil
}

// use marks the cache file of p, if any, as most recently used. It is called on memory hits too, so
// that frequently read data is not evicted from disk and survives a restart.
func (d *disk) use(o *Object, p *Piece, now int64) {
	if f := d.find(o, p); f != nil {
		f.used = now
		f.link.remove()
		d.files.push(&f.link, f)
	}
}

// untrack removes f from the index without deleting the file.
func (d *disk) untrack(f *file) {
	if f.dropped {
		return
	}
	f.dropped = true
	f.link.remove()
	delete(f.dir.files, f.span)
	f.dir.bytes -= f.size()
	d.bytes -= f.size()
	if f.offset == tailOffset {
		f.dir.tail, d.tailBytes = nil, d.tailBytes-f.size()
	}
}

func (c *Cache) dropFile(f *file) {
	c.disk.untrack(f)
	c.dropped.files = append(c.dropped.files, f.path())
}

func (c *Cache) dropDir(object string) {
	dir := c.disk.dirs[object]
	if dir == nil {
		return
	}
	for _, f := range dir.files {
		c.disk.untrack(f)
	}
	delete(c.disk.dirs, object)
	c.dropped.files = append(c.dropped.files, dir.path)
}

// Retain removes the files of every object for which keep returns false. keep must not call the
// cache.
func (c *Cache) Retain(keep func(object string) bool) {
	c.mu.Lock()
	defer c.unlock()
	for object := range c.disk.dirs {
		if !keep(object) {
			c.dropDir(object)
		}
	}
}

// reserve evicts files to make space for p on disk, and registers a file for p. It returns nil if p
// should not be written, for example because the LRU victim was used more recently than p's
// previous use.
func (c *Cache) reserve(o *Object, p *Piece) *file {
	c.mu.Lock()
	defer c.unlock()
	d, s := &c.disk, p.span()
	if o.evicted || o.Local || s.size() > c.cfg.DiskBytes/2 || c.objectDir(o.Name).files[s] != nil {
		return nil
	}
	for d.bytes+s.size() > c.cfg.DiskBytes {
		last := d.files.last()
		if last == nil || p.before <= last.used {
			return nil
		}
		d.evictions++
		c.dropFile(last)
	}
	f := d.add(c.objectDir(o.Name), s)
	f.used = p.used.Load()
	return f
}

// store writes the bytes of p to the disk tier if the admission policy accepts p. Write errors are
// counted in Stats.DiskErrors instead of being returned.
func (c *Cache) store(o *Object, p *Piece, raw []byte) {
	f := c.reserve(o, p)
	if f == nil {
		return
	}
	err := c.write(f, raw)
	c.mu.Lock()
	defer c.unlock()
	if c.finishWrite(f, err) {
		c.disk.files.push(&f.link, f)
	}
}

// finishWrite drops f if the write failed or f was evicted meanwhile, and reports whether f is
// still cached.
func (c *Cache) finishWrite(f *file, err error) bool {
	if err != nil && !f.dropped {
		c.disk.errors++
	}
	if err != nil || f.dropped {
		c.dropFile(f)
		return false
	}
	return true
}

func (c *Cache) write(f *file, raw []byte) error {
	if err := c.cfg.FS.MkdirAll(f.dir.path); err != nil {
		return err
	}
	w, err := c.cfg.FS.Create(f.path())
	if err != nil {
		return err
	}
	_, err = w.Write(raw)
	return errors.Join(err, w.Close())
}

// load reads p from f into raw. It removes an unreadable or corrupt file and returns false.
func (c *Cache) load(f *file, p *Piece, raw []byte) bool {
	if c.readFile(f, raw) == nil && p.check(nil, raw) == nil {
		return true
	}
	c.mu.Lock()
	defer c.unlock()
	// If the file was evicted during the read, the failure is expected and is not a disk error.
	if !f.dropped {
		c.disk.errors++
		c.dropFile(f)
	}
	return false
}

func (c *Cache) readFile(f *file, raw []byte) error {
	r, err := c.cfg.FS.Open(f.path())
	if err != nil {
		return err
	}
	defer r.Close()
	_, err = io.ReadFull(io.NewSectionReader(r, 0, f.length), raw)
	return err
}
