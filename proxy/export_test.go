package proxy

const WindowBytes = windowBytes

func (p *Proxy) SweepWindows(now uint32) { p.sweepWindows(now) }
func (p *Proxy) NoticeLosses()           { p.noticeLosses() }
func (p *Proxy) NoticeKernel(lack error) { p.noticeKernel(lack) }
