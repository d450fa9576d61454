package sim

// firstCallMs returns the work that is left of the sandbox's lazy load. The first call begins that load.
func (b *sandbox) firstCallMs(now int64, loadMs, speed float64) float64 {
	if b.loadedAt == 0 {
		b.loadedAt = now + ns(loadMs/speed)
	}
	return speed * ms(max(b.loadedAt-now, 0))
}
