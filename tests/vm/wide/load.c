/* A program with many threads, whose work costs CPU time of /proc/burn:
 *
 *   load FOLDER KIND THREADS RATE CALM_CPUS PEAK_CPUS FIRST_S LAST_S SEED [TOPIC]
 *
 *   frames     RATE frames a second. Each is split among all threads, and the next one waits for it.
 *   requests   RATE requests a second arrive at random, and a free thread takes each.
 *   job        Every thread works all the time.
 *
 * A service is calm until the caller writes second 0 into FOLDER/record, as a time of CLOCK_MONOTONIC. From then on
 * it logs its items there. With a TOPIC, it publishes its worst latency once a second, to the broker on loopback.
 */
#include <arpa/inet.h>
#include <err.h>
#include <fcntl.h>
#include <math.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

#define MOST_ITEMS 16384
#define FRAME_SPREAD 0.15 /* An item costs this share more or less, at random. */
#define REQUEST_SPREAD 0.5

/* load.go and the scenes have the same layout. */
static volatile struct {
    double began_s, runs, count;
    struct { double due_s, took_s; } items[MOST_ITEMS];
} *record;

struct item { double due_s, cpu_s; };

static double rate, calm_cpus, peak_cpus, first_s, last_s;
static int threads, seed, burn, broker = -1;
static const char *topic;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_barrier_t together;
static struct item frame;

static double seconds(clockid_t clock)
{
    struct timespec now;
    clock_gettime(clock, &now);
    return now.tv_sec + now.tv_nsec / 1e9;
}

static void sleep_until(double at_s)
{
    struct timespec at = {at_s, fmod(at_s, 1) * 1e9};
    clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &at, NULL);
}

static void work(double cpu_s)
{
    double end_s = seconds(CLOCK_THREAD_CPUTIME_ID) + cpu_s;
    for (; cpu_s > 0; cpu_s = end_s - seconds(CLOCK_THREAD_CPUTIME_ID)) {
        unsigned long long ns = cpu_s * 1e9;
        if (pwrite(burn, &ns, sizeof ns, 0) < 0)
            err(1, "/proc/burn");
    }
}

/* MQTT 3.1.1 with QoS 0, and without a keep-alive. */
static void connect_to_broker(void)
{
    static const char hello[] = "\x10\x0c\x00\x04MQTT\x04\x02\x00\x00\x00\x00";
    struct sockaddr_in address = {AF_INET, htons(1883), {htonl(INADDR_LOOPBACK)}, {0}};
    broker = socket(AF_INET, SOCK_STREAM, 0);
    setsockopt(broker, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    if (connect(broker, (struct sockaddr *)&address, sizeof address) || write(broker, hello, sizeof hello - 1) < 0)
        err(1, "the broker");
}

static void publish(double latency_s)
{
    char packet[128] = {0x30, 0, 0, strlen(topic)};
    packet[1] = 2 + snprintf(packet + 4, sizeof packet - 4, "%s{\"latency_ms\": %.1f}", topic, 1000 * latency_s);
    if (write(broker, packet, 2 + packet[1]) < 0)
        err(1, "the broker");
}

static struct item next_item(int at_random, double spread)
{
    static double due_s, began_s;
    pthread_mutex_lock(&lock);
    due_s = due_s ? due_s + (at_random ? -log(1 - drand48()) : 1) / rate : seconds(CLOCK_MONOTONIC);
    if (!began_s && record->began_s && due_s >= record->began_s) {
        due_s = began_s = record->began_s; /* The same seed then gives the same items. */
        srand48(seed);
    }
    int peaks = began_s && first_s <= due_s - began_s && due_s - began_s < last_s;
    struct item item = {due_s, (peaks ? peak_cpus : calm_cpus) / rate * (1 + spread * (2 * drand48() - 1))};
    pthread_mutex_unlock(&lock);
    return item;
}

static void finish(struct item item)
{
    static double worst_s, sampled_s;
    pthread_mutex_lock(&lock);
    double now_s = seconds(CLOCK_MONOTONIC), began_s = record->began_s;
    int count = record->count;
    if (began_s && item.due_s >= began_s && count < MOST_ITEMS) {
        record->items[count].due_s = item.due_s - began_s;
        record->items[count].took_s = now_s - item.due_s;
        record->count = count + 1;
    }
    worst_s = fmax(worst_s, now_s - item.due_s);
    if (topic && floor(now_s - began_s) != sampled_s) {
        publish(worst_s);
        sampled_s = floor(now_s - began_s);
        worst_s = 0;
    }
    pthread_mutex_unlock(&lock);
}

static void *frames(void *is_first)
{
    for (;;) {
        if (is_first) {
            frame = next_item(0, FRAME_SPREAD);
            sleep_until(frame.due_s);
        }
        pthread_barrier_wait(&together);
        work(frame.cpu_s / threads);
        pthread_barrier_wait(&together);
        if (is_first)
            finish(frame);
    }
    return NULL;
}

static void *requests(void *is_first)
{
    for (;;) {
        struct item request = next_item(1, REQUEST_SPREAD);
        sleep_until(request.due_s);
        work(request.cpu_s);
        finish(request);
    }
    return NULL;
}

static void *job(void *is_first)
{
    for (;;)
        work(1);
    return NULL;
}

int main(int count, char **words)
{
    if (count < 10)
        errx(2, "usage: load FOLDER KIND THREADS RATE CALM_CPUS PEAK_CPUS FIRST_S LAST_S SEED [TOPIC]");
    void *(*kind)(void *) = !strcmp(words[2], "frames") ? frames : !strcmp(words[2], "requests") ? requests : job;
    threads = atoi(words[3]);
    rate = atof(words[4]);
    calm_cpus = atof(words[5]);
    peak_cpus = atof(words[6]);
    first_s = atof(words[7]);
    last_s = atof(words[8]);
    seed = atoi(words[9]);
    if ((topic = words[10]))
        connect_to_broker();

    int file = chdir(words[1]) ? -1 : open("record", O_RDWR);
    if (file < 0 || ftruncate(file, sizeof *record))
        err(1, "%s/record", words[1]);
    record = mmap(NULL, sizeof *record, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    burn = open("/proc/burn", O_WRONLY);

    pthread_barrier_init(&together, NULL, threads);
    for (int started = 1; started < threads; started++)
        if (pthread_create(&(pthread_t){0}, NULL, kind, NULL))
            errx(1, "cannot start %d threads", threads);
    record->runs = 1;
    kind(&threads);
}
