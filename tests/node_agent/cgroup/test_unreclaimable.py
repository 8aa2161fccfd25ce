"""The definition of unreclaimable memory, on the files of kernels and settings that few machines have."""

import mmap
from dataclasses import replace

import pytest

from components.node_agent.watcher.kernel.memory_usage import KernelMemoryV1, available, field, unreclaimable
from tests.node_agent.cgroup.test_cgroups import CONTAINER, ID, MIB, crun_with_systemd, hybrid


def stat(**mib: int) -> str:
    return "".join(f"{key} {value * MIB}\n" for key, value in mib.items())


CASES = {
    "a locked file": (stat(anon=10, inactive_anon=10, file=20, unevictable=20, kernel=1), 31, 31),
    "a locked heap counts once": (stat(anon=10, unevictable=10, kernel=1), 11, 11),
    "MADV_FREE pages": (stat(anon=40, active_anon=10, inactive_file=30, kernel=1), 41, 41),
    "pipes and sockets": (stat(anon=10, kernel=20, sock=5), 35, 35),
    "names of files": (stat(anon=10, kernel=31, slab_reclaimable=30), 41, 11),
    "pipes before Linux 5.18": (stat(anon=10, file=30, pagetables=1, slab_reclaimable=5), 66, 31),
}


@pytest.mark.parametrize(("text", "total", "usage"), CASES.values(), ids=CASES)
def test_usage_on_cgroup_v2(tmp_path, text, total, usage):
    tree = crun_with_systemd(tmp_path, {"memory__stat": text, "memory__current": str(total * MIB)}, {})
    assert tree.reader().read(CONTAINER).memory_bytes == usage * MIB


@pytest.mark.parametrize(("before", "after"), [(10, 50), (50, 10)])
def test_a_cache_that_changes_between_the_reads_is_not_taken_for_pipes(before, after):
    files = {"memory.current": str(35 * MIB), "memory.stat": stat(anon=5, file=after)}
    assert unreclaimable(2, stat(anon=5, file=before).encode(), lambda name: files[name].encode()) == 5 * MIB


def test_a_decrease_must_leave_room_for_swapped_pages(tmp_path):
    files = {"memory__stat": stat(anon=9, kernel=1, swapcached=5), "memory__swap__current": str(55 * MIB)}
    v1, v2 = hybrid(tmp_path / "v1"), crun_with_systemd(tmp_path / "v2", files, {})
    v1.cgroup(f"memory/libpod_parent/libpod-{ID}", memory__stat=stat(total_rss=10, total_swap=50).strip())
    readings = [tree.reader().read(CONTAINER) for tree in (v1, v2)]
    assert [(one.memory_bytes // MIB, one.memory_needed) for one in readings] == [(10, 60), (10, 60)]
    # The update of a watched container ignores its earlier peaks.
    assert [replace(one, peak_bytes=0).memory_needed for one in readings] == [60, 60]


def test_a_line_is_found_by_its_whole_name():
    text = b"anon 1\nkernel_stack 2\nactive_file 3\nfile 45"
    assert [field(text, key) for key in (b"anon", b"kernel", b"file")] == [1, 0, 45]


def test_available_memory_includes_the_free_pages_of_each_processor(tmp_path):
    (meminfo := tmp_path / "meminfo").write_text("MemTotal:  4096 kB\nMemAvailable:    2048 kB\nCached: 1 kB\n")
    assert available(str(meminfo)) == 2 * MIB
    (tmp_path / "zoneinfo").write_text(
        "    cpu: 0\n      count: 3\n      high: 9\n    cpu: 1\n      count:    4\n"
    )
    assert available(str(meminfo)) == 2 * MIB + 7 * mmap.PAGESIZE
    assert available(str(meminfo), enough=MIB) == 2 * MIB
    meminfo.write_text("MemTotal:  4096 kB\n")
    with pytest.raises(ValueError, match="no MemAvailable"):
        available(str(meminfo))


@pytest.mark.parametrize(
    ("lines", "on_machine_mib", "usage"),
    [({"hugetlb": 40}, 64, 51), ({}, 64, 51), ({}, 0, 11), ({"hugetlb": 0}, 64, 11)],
    ids=["Linux 6.13", "Linux 6.12 has no line", "the lines only lag", "they lag on Linux 6.13"],
)
def test_hugetlb_pages_that_are_charged_to_the_limit_are_usage(tmp_path, lines, on_machine_mib, usage):
    (meminfo := tmp_path / "meminfo").write_text(f"Hugetlb: {on_machine_mib * 1024} kB\n")
    files = {"memory.stat": stat(anon=10, file=5, kernel=1, **lines), "memory.current": str(56 * MIB)}
    found = unreclaimable(2, files["memory.stat"].encode(), lambda name: files[name].encode(), str(meminfo))
    assert found == usage * MIB


@pytest.mark.parametrize(
    ("slab_mib", "names", "usage"),
    [(500, 0, 40), (540, 0, 0), (500, 200_000, 0)],
    ids=["sockets", "names that enlarge the slab", "names that fill its gaps"],
)
def test_kernel_memory_on_cgroup_v1_is_cache_only_if_the_machines_caches_grew(tmp_path, slab_mib, names, usage):
    kernel = KernelMemoryV1()
    (fs := tmp_path / "sys/fs").mkdir(parents=True)

    def measured(kernel_mib, slab_mib, names):
        (tmp_path / "meminfo").write_text(f"SReclaimable: {slab_mib * 1024} kB\n")
        (fs / "dentry-state").write_text(f"{names}\t0\t45\n")
        return kernel.measure(lambda _: b"%d" % (kernel_mib * MIB), str(tmp_path / "meminfo")) // MIB

    assert [measured(1, 500, 0), measured(41, slab_mib, names), measured(1, 500, 0)] == [0, usage, 0]


@pytest.mark.parametrize(("calm_readings", "usage"), [(0, 0), (20, 69)], ids=["names go on", "sockets, later"])
def test_names_stay_cache_while_another_cache_of_the_machine_is_dropped(tmp_path, calm_readings, usage):
    kernel = KernelMemoryV1()
    for kernel_mib, slab_mib in [(1, 500), (71, 570), *[(71, 570)] * calm_readings, (141, 400)]:
        (tmp_path / "meminfo").write_text(f"SReclaimable: {slab_mib * 1024} kB\n")
        measured = kernel.measure(lambda _, mib=kernel_mib: b"%d" % (mib * MIB), str(tmp_path / "meminfo"))
    assert measured // MIB == usage


@pytest.mark.parametrize(("calm_readings", "usage"), [(2, 30), (3, 40)])
def test_skipped_readings_of_the_machine_are_few_and_end_with_any_real_growth(tmp_path, calm_readings, usage):
    kernel = KernelMemoryV1(skips=2)

    def measured(kernel_mib, slab_mib):
        (tmp_path / "meminfo").write_text(f"SReclaimable: {slab_mib * 1024} kB\n")
        return kernel.measure(lambda _: b"%d" % (kernel_mib * MIB), str(tmp_path / "meminfo")) // MIB

    assert not any(measured(1, slab_mib) for slab_mib in (500, *[510] * calm_readings))
    assert measured(41, 510) == usage
