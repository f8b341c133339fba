// Ordinary jobs of real libraries, for worker_libraries_SUITE. Each takes a folder, and describes its outcome as text.
#include <archive.h>
#include <archive_entry.h>
#include <erl_nif.h>
#include <pthread.h>
#include <sqlite3.h>
#include <sys/resource.h>
#include <sys/stat.h>

#include <cfenv>
#include <clocale>
#include <csignal>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <sstream>

namespace fs = std::filesystem;

namespace {

const char *const name = "größe.txt";
const time_t moment = 1700000000;

void describe(std::ostream &out, const fs::path &file) {
    struct stat status = {};
    stat(file.c_str(), &status);
    out << file.filename() << std::oct << " " << status.st_mode << std::dec << " " << (status.st_mtime == moment) << " ";
    std::string text;
    std::getline(std::ifstream(file), text);
    out << text << "; ";
}

void write_zip(std::ostream &out, const fs::path &zip) {
    archive *writer = archive_write_new();
    archive_entry *entry = archive_entry_new();
    archive_write_set_format_zip(writer);
    archive_write_open_filename(writer, zip.c_str());
    archive_entry_set_pathname_utf8(entry, name);
    archive_entry_set_mode(entry, S_IFREG | 0640);
    archive_entry_set_mtime(entry, moment, 0);
    archive_entry_set_size(entry, 4);
    out << archive_write_header(writer, entry) << " " << archive_write_data(writer, "text", 4) << " ";
    archive_entry_free(entry);
    archive_write_free(writer);
}

// Extracts into TMPDIR, as a careful server does.
void archives(std::ostream &out, const fs::path &folder) {
    write_zip(out, folder / "upload.zip");
    archive *reader = archive_read_new();
    archive_entry *entry;
    archive_read_support_format_zip(reader);
    archive_read_open_filename(reader, (folder / "upload.zip").c_str(), 4096);
    int result = archive_read_next_header(reader, &entry);
    out << result << " ";
    if (result == ARCHIVE_OK) {
        fs::path target = fs::temp_directory_path() / archive_entry_pathname(entry);
        archive_entry_set_pathname(entry, target.c_str());
        out << archive_read_extract(reader, entry, ARCHIVE_EXTRACT_TIME | ARCHIVE_EXTRACT_PERM | ARCHIVE_EXTRACT_SECURE_SYMLINKS) << " ";
        describe(out, target);
    }
    archive_read_free(reader);
}

void database(std::ostream &out, const fs::path &folder) {
    sqlite3 *db;
    sqlite3_open((folder / "shop.db").c_str(), &db);
    const char *sql = "pragma journal_mode=wal; create table orders(at); insert into orders values(1700000000);"
                      "select datetime(at, 'unixepoch', 'localtime') from orders; pragma wal_checkpoint; vacuum";
    auto on_row = [](void *stream, int, char **values, char **) {
        *static_cast<std::ostream *>(stream) << values[0] << " ";
        return 0;
    };
    out << sqlite3_exec(db, sql, on_row, &out, nullptr);
    sqlite3_close(db);
}

void files(std::ostream &out, const fs::path &folder) {
    fs::create_directories(folder / "in/deep");
    std::ofstream(folder / "in/deep" / name) << "the previous report";
    std::ofstream(folder / "in/deep" / name) << "new";
    fs::permissions(folder / "in/deep" / name, static_cast<fs::perms>(0604));
    fs::permissions(folder / "in/deep", static_cast<fs::perms>(0710));
    fs::copy(folder / "in", folder / "out", fs::copy_options::recursive);
    fs::last_write_time(folder / "out/deep" / name, fs::last_write_time(folder / "upload"));
    fs::copy_file(folder / "upload", fs::temp_directory_path() / "copy");
    describe(out, folder / "out/deep" / name);
    describe(out, fs::temp_directory_path() / "copy");
    out << static_cast<int>(fs::status(folder / "out/deep").permissions()) << " " << fs::remove_all(folder / "in");
}

void process(std::ostream &out, const fs::path &) {
    char zone[64] = "";
    size_t size = sizeof zone;
    sigset_t mask;
    rlimit stack;
    mode_t old = umask(0);
    umask(old);
    enif_getenv("TZ", zone, &size);
    pthread_sigmask(SIG_BLOCK, nullptr, &mask);
    getrlimit(RLIMIT_STACK, &stack);
    out << setlocale(LC_ALL, nullptr) << " " << zone << " " << old << " " << fegetround() << " " << stack.rlim_cur << " ";
    for (int number = 1; number < 32; number++)
        out << sigismember(&mask, number);
}

template <void (*job)(std::ostream &, const fs::path &)> ERL_NIF_TERM run(ErlNifEnv *env, int, const ERL_NIF_TERM arguments[]) {
    ErlNifBinary folder;
    ERL_NIF_TERM result;
    std::ostringstream out;
    if (!enif_inspect_binary(env, arguments[0], &folder))
        return enif_make_badarg(env);
    try {
        job(out, std::string(reinterpret_cast<char *>(folder.data), folder.size));
    } catch (const fs::filesystem_error &error) {
        out << error.code().message();
    }
    std::memcpy(enif_make_new_binary(env, out.str().size(), &result), out.str().data(), out.str().size());
    return result;
}

ErlNifFunc functions[] = {
    {"archives", 1, run<archives>, 0}, {"database", 1, run<database>, 0}, {"files", 1, run<files>, 0}, {"process", 1, run<process>, 0}};

} // namespace

ERL_NIF_INIT(libraries_nif, functions, nullptr, nullptr, nullptr, nullptr)
