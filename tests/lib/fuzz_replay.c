/*
 * Runs a fuzz target over its corpus as an ordinary test, without libFuzzer. The corpus of
 * tests/fuzz/SUBJECT/NAME_fuzz.c is tests/fuzz/corpus/NAME/; files or folders may be named instead, which is
 * how a crash is replayed. The empty input is always tried too, also without a pointer, as a zeroed
 * struct str has it.
 */
#include <dirent.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static unsigned inputs;

static int replay_file(const char *path)
{
    FILE *file = fopen(path, "rb");
    struct stat st;
    if (!file || fstat(fileno(file), &st) < 0) {
        printf("not ok %s: cannot read\n", path);
        return 1;
    }
    /* Exactly as long as the input, so that the sanitizer sees a read past its end. */
    size_t size = (size_t)st.st_size;
    uint8_t *data = malloc(size ? size : 1);
    if (!data || fread(data, 1, size, file) != size) {
        printf("not ok %s: short read\n", path);
        exit(1);
    }
    fclose(file);
    LLVMFuzzerTestOneInput(data, size);
    free(data);
    inputs++;
    return 0;
}

static int replay(const char *path)
{
    struct dirent **entries;
    const int count = scandir(path, &entries, NULL, alphasort); /* the same order on every machine */
    if (count < 0)
        return replay_file(path);
    int failures = 0;
    for (int i = 0; i < count; i++) {
        char name[4096];
        snprintf(name, sizeof(name), "%s/%s", path, entries[i]->d_name);
        if (entries[i]->d_name[0] != '.')
            failures += replay(name);
        free(entries[i]);
    }
    free(entries);
    return failures;
}

int main(int argc, char **argv)
{
    int failures = 0;
    uint8_t *nothing = calloc(1, 1);
    LLVMFuzzerTestOneInput(nothing, 0);
    free(nothing);
    LLVMFuzzerTestOneInput(NULL, 0);
    for (int i = 1; i < argc; i++)
        failures += replay(argv[i]);

    const char *slash = strrchr(argv[0], '/');
    const char *name = slash ? slash + 1 : argv[0];
    if (argc == 1) {
        char corpus[4096];
        struct stat st;
        int stem = (int)strlen(name) - (int)strlen("_fuzz");
        snprintf(corpus, sizeof(corpus), "tests/fuzz/corpus/%.*s", stem > 0 ? stem : 0, name);
        if (stat(corpus, &st) == 0)
            failures += replay(corpus);
    }
    if (!failures)
        printf("ok %s replayed %u inputs\n", name, inputs);
    return failures != 0;
}
