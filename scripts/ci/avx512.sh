#!/usr/bin/env bash
# Compares the AVX-512 kernels with the portable ones on emulated processors. The Go tests skip
# those kernels on a machine without AVX-512, and QEMU does not emulate it, so this boots Linux in
# Bochs. Needs Debian 12 on amd64, and root to install its tools.
set -euo pipefail
cd "$(dirname "$0")/../.."
scripts/ci/packages.sh bochs bochs-term bochsbios vgabios isolinux syslinux-common xorriso cpio busybox-static
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir -p "$work"/{root,iso/isolinux}
GOEXPERIMENT=simd CGO_ENABLED=0 go test -c -vet=off -o "$work/root" ./query/kernel ./segment/encoding
cd "$work"

cp /bin/busybox root
# The garbage collector is off because its own AVX-512 code corrupts the heap of any Go program in Bochs 2.7.
cat > root/init << 'INIT'
#!/busybox sh
/busybox mkdir /proc && /busybox mount -t proc proc /proc && /busybox grep -q avx512vl /proc/cpuinfo &&
  GOGC=off /encoding.test -test.short -test.run EqualPlain &&
  GOGC=off /kernel.test -test.short -test.run EqualPlain &&
  echo "all kernels agree"
/busybox sleep 1 # the serial port is still sending
/busybox reboot -f
INIT
chmod +x root/init
(cd root && find . | cpio --quiet -o -H newc) > iso/initrd

apt-get -qq -o APT::Sandbox::User=root download "$(apt-cache depends linux-image-cloud-amd64 | awk '/Depends:/ { print $2; exit }')"
dpkg-deb --fsys-tarfile linux-image-*.deb | tar -xO --wildcards './boot/vmlinuz-*' > iso/vmlinuz
cp /usr/lib/ISOLINUX/isolinux.bin /usr/lib/syslinux/modules/bios/ldlinux.c32 iso/isolinux
# A reboot is a triple fault, which ends Bochs.
echo "default /vmlinuz initrd=/initrd console=ttyS0,115200 quiet acpi=off reboot=triple panic=-1" \
  "mitigations=off cryptomgr.notests clearcpuid=xsaves,xsavec,fsrm,erms,pku" > iso/isolinux/isolinux.cfg
xorriso -report_about warning -as mkisofs -o boot.iso -b isolinux/isolinux.bin -no-emul-boot -boot-load-size 4 -boot-info-table iso

# Skylake has only the extensions that every AVX-512 kernel may use. Ice Lake adds VBMI2, which some check for.
echo continue > debugger
for model in corei7_skylake_x corei7_icelake_u; do
  cat > bochsrc << CONFIG
cpu: model=$model, ips=200000000, reset_on_triple_fault=0
megs: 2048
ata0-master: type=cdrom, path=boot.iso, status=inserted
boot: cdrom
com1: enabled=1, mode=file, dev=$model.log
display_library: term
sound: driver=dummy
panic: action=fatal
log: bochs.log
CONFIG
  TERM=xterm script -qc 'timeout -s KILL 20m bochs -q -f bochsrc -rc debugger' /dev/null < /dev/null > terminal.log
  echo "== $model"
  cat "$model.log" || tail terminal.log bochs.log
  grep -q "all kernels agree" "$model.log"
done
