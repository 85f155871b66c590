//! Three plain loops, which the compiler vectorises. The benchmark also compiles this file for its own processor.

/// Multiplies two square matrices, and returns the sum of the product's cells.
pub fn checksum(rows: usize) -> f64 {
    let left: Vec<f32> = (0..rows * rows).map(|cell| (cell % 7) as f32).collect();
    let right: Vec<f32> = (0..rows * rows).map(|cell| (cell % 5) as f32).collect();
    let mut product = vec![0.0_f32; rows * rows];
    for (sums, left_row) in product.chunks_exact_mut(rows).zip(left.chunks_exact(rows)) {
        for (factor, right_row) in left_row.iter().zip(right.chunks_exact(rows)) {
            for (sum, value) in sums.iter_mut().zip(right_row) {
                *sum += factor * value;
            }
        }
    }
    product.into_iter().map(f64::from).sum()
}
