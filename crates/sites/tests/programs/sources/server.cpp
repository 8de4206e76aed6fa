#include <atomic>
#include <mutex>
#include <thread>

namespace store {
struct Table {
    std::mutex mutex;
    int rows = 0;

    [[gnu::noinline]] void put(int row) {
        std::lock_guard guard(mutex);
        rows += row;
    }
};
}

store::Table table;
std::atomic<int> version;

int main(int count, char **) {
    std::thread([count] { version = count; }).join();
    table.put(count);
}
