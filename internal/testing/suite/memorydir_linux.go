package suite

import "golang.org/x/sys/unix"

// memoryDirBytesMin is several times what the quick suite stores at once.
const memoryDirBytesMin = 4 << 30

// memoryDir returns a folder in memory that has room and may hold programs, or else "".
func memoryDir() string {
	const dir = "/dev/shm"
	var fs unix.Statfs_t
	if unix.Statfs(dir, &fs) != nil || unix.Access(dir, unix.W_OK) != nil ||
		fs.Flags&unix.ST_NOEXEC != 0 || fs.Bavail*uint64(fs.Bsize) < memoryDirBytesMin {
		return ""
	}
	return dir
}
