/* A kernel module for an emulated guest, which makes CPU load without instructions.
 *
 * A write of a 64-bit number of nanoseconds to /proc/burn halts the writer's processor for that time, or until the
 * next interrupt. The scheduler charges the time to the writer, and throttles or preempts it like any busy thread.
 * The emulator has nothing to do meanwhile.
 */
#include <linux/hrtimer.h>
#include <linux/module.h>
#include <linux/proc_fs.h>
#include <linux/sched.h>
#include <linux/uaccess.h>

/* The timer's interrupt ends the halt, so nothing is left to do here. */
static enum hrtimer_restart expired(struct hrtimer *timer)
{
    return HRTIMER_NORESTART;
}

static ssize_t burn(struct file *file, const char __user *data, size_t size, loff_t *offset)
{
    struct hrtimer timer;
    u64 ns;

    if (size != sizeof ns || copy_from_user(&ns, data, size))
        return -EINVAL;
    hrtimer_init_on_stack(&timer, CLOCK_MONOTONIC, HRTIMER_MODE_REL_PINNED_HARD);
    timer.function = expired;

    /* Interrupts stay off until the halt itself. One that came in between would not end it. */
    local_irq_disable();
    hrtimer_start(&timer, ns, HRTIMER_MODE_REL_PINNED_HARD);
    if (need_resched())
        local_irq_enable();
    else
        native_safe_halt();

    hrtimer_cancel(&timer);
    destroy_hrtimer_on_stack(&timer);
    return size;
}

static const struct proc_ops operations = {.proc_write = burn};

static int __init create(void)
{
    return proc_create("burn", 0666, NULL, &operations) ? 0 : -ENOMEM;
}

module_init(create);
MODULE_DESCRIPTION("CPU load without instructions");
MODULE_LICENSE("GPL"); /* The kernel exports its timers to no other modules. */
